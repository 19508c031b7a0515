// Strokes on a grid of 16 by 16.
const CIRCLE = "M14.25 8a6.25 6.25 0 1 1-12.5 0 6.25 6.25 0 0 1 12.5 0";
const PATHS = {
  alert: "M8 2.2 14.4 13.4H1.6zM8 6.5v3M8 11.5v.01",
  audit: "M3.5 1.75h6l3 3v9.5h-9zM6 8h4M6 11h4",
  check: "m3 8.5 3.2 3.2L13 4.8",
  close: "m4 4 8 8M12 4l-8 8",
  copy: "M5.5 5.5h8v8h-8zM10.5 5.5v-3h-8v8h3",
  down: "m4 6 4 4 4-4",
  download: "M8 2v8M4.75 7 8 10.25 11.25 7M2.5 13.5h11",
  edit: "m10.5 2.5 3 3-8 8h-3v-3z",
  error: `${CIRCLE}M8 4.8v3.7M8 11v.01`,
  groups:
    "M8.25 5a2.25 2.25 0 1 1-4.5 0 2.25 2.25 0 0 1 4.5 0M1.75 13.5a4.25 4.25 0 0 1 8.5 0M10.75 2.9a2.25 2.25 0 0 1 0 4.2M12 9.75a4.25 4.25 0 0 1 2.25 3.75",
  info: `${CIRCLE}M8 7.5v3.7M8 5v.01`,
  key: "M8 10.75a2.75 2.75 0 1 1-5.5 0 2.75 2.75 0 0 1 5.5 0M7.25 8.75 13.5 2.5M11.25 4.75l2 2",
  left: "m10 4-4 4 4 4",
  link: "m6.5 9.5 3-3M7 4.5l1.2-1.2a3.18 3.18 0 0 1 4.5 4.5L11.5 9M9 11.5l-1.2 1.2a3.18 3.18 0 0 1-4.5-4.5L4.5 7",
  lock: "M3 7.25h10v6.5H3zM5.25 7.25V5a2.75 2.75 0 0 1 5.5 0v2.25",
  logout: "M6.5 2.5h-4v11h4M10.5 5l3 3-3 3M13.5 8H6",
  menu: "M2.5 4h11M2.5 8h11M2.5 12h11",
  moon: "M13.5 9.5a5.75 5.75 0 1 1-7-7 5 5 0 0 0 7 7",
  ok: `${CIRCLE}M5.4 8.2l1.8 1.8 3.4-3.8`,
  overview: "M1.5 8h3l2-5 3 10 2-5h3",
  pause: "M5.5 3.5v9M10.5 3.5v9",
  play: "M4.5 3v10l8-5z",
  plus: "M8 3v10M3 8h10",
  queues: "M2 4v8M5.25 4v8M8.5 8h5.75M11.75 5.5l2.5 2.5-2.5 2.5",
  refresh: "M13.2 9.5A5.4 5.4 0 1 1 12.6 5M13.25 2v3.25H10",
  right: "m6 4 4 4-4 4",
  schemas: "M5.5 2.5H4v4L2.25 8 4 9.5v4h1.5M10.5 2.5H12v4L13.75 8 12 9.5v4h-1.5",
  search: "M11.75 7.125a4.625 4.625 0 1 1-9.25 0 4.625 4.625 0 0 1 9.25 0M10.5 10.5l3.25 3.25",
  shield: "M8 1.75 13.25 3.5V8c0 3-2.25 5.25-5.25 6.25C5 13.25 2.75 11 2.75 8V3.5z",
  skip: "M3.5 3.5v9l6.5-4.5zM12.5 3.5v9",
  sun: "M10.75 8a2.75 2.75 0 1 1-5.5 0 2.75 2.75 0 0 1 5.5 0M8 1.5v1M8 13.5v1M1.5 8h1M13.5 8h1M3.4 3.4l.7.7M11.9 11.9l.7.7M3.4 12.6l.7-.7M11.9 4.1l.7-.7",
  topics: "M8 2l6 3-6 3-6-3zM2 8l6 3 6-3M2 11l6 3 6-3",
  transactions: "M2.5 5h11l-2.75-2.75M13.5 11h-11l2.75 2.75",
  trash: "M2.5 4.25h11M6 4.25v-2h4v2M4 4.25l.5 9.5h7l.5-9.5",
  up: "m4 10 4-4 4 4",
};

export type IconName = keyof typeof PATHS;

export function Icon({ name }: { name: IconName }) {
  return (
    <svg className="icon" viewBox="0 0 16 16" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}

export function Logo() {
  return <img className="logo" src="icon.svg" alt="" />;
}
