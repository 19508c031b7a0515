import {
  Chart,
  ChartConfiguration,
  Filler,
  LinearScale,
  LineController,
  LineElement,
  PointElement,
  Tooltip,
} from "chart.js";
import { useEffect, useRef } from "react";
import { useTheme } from "../hooks/useTheme";
import { Axis } from "../lib/axes";
import { formatClock, formatLowerBound, formatZone } from "../lib/format";
import { Card } from "./Layout";

Chart.register(Filler, LinearScale, LineController, LineElement, PointElement, Tooltip);

export interface Series {
  label: string;
  points: { x: number; y: number }[]; // x is a time in milliseconds; a y of NaN is a gap
  incomplete?: boolean; // the latest value is a lower bound
}

interface TimeChartProps {
  title: string;
  series: Series[];
  axis: Axis;
}

const SPAN_MIN_MS = 30_000;
const VALUE_STEPS = 4;

export function TimeChart({ title, series, axis }: TimeChartProps) {
  const canvas = useRef<HTMLCanvasElement>(null);
  const chart = useRef<Chart<"line">>();
  const theme = useTheme();

  useEffect(() => {
    if (!canvas.current) return;
    chart.current = new Chart(canvas.current, configuration(axis));
    return () => chart.current?.destroy();
  }, [axis, theme]);

  useEffect(() => {
    if (chart.current) draw(chart.current, series, axis);
  }, [series, axis, theme]);

  const legend = series.map(({ label, points, incomplete = false }, index) => {
    const latest = points[points.length - 1]?.y;
    return (
      <span key={label} className={`legend series-${index}`}>
        {label} <strong>{formatLowerBound(Number.isNaN(latest) ? undefined : latest, incomplete, axis.format)}</strong>
      </span>
    );
  });

  return (
    <Card title={title} aside={<span className="row">{legend}</span>}>
      <div className="chart">
        <canvas ref={canvas} role="img" aria-label={`${title} over time`} />
      </div>
    </Card>
  );
}

function cssVariable(name: string): string {
  return getComputedStyle(document.documentElement).getPropertyValue(name).trim();
}

function draw(chart: Chart<"line">, series: Series[], axis: Axis): void {
  const samples = series[0]?.points ?? [];
  const end = samples[samples.length - 1]?.x ?? Date.now();
  const start = samples.find(({ y }) => !Number.isNaN(y))?.x ?? end;
  const largest = Math.max(0, ...series.flatMap(({ points }) => points.map(({ y }) => y || 0)));
  const step = axis.roundUp(largest / VALUE_STEPS);
  const { x = {}, y = {} } = chart.options.scales ?? {};
  Object.assign(x, { min: Math.min(start, end - SPAN_MIN_MS), max: end });
  Object.assign(y, { max: step * VALUE_STEPS });
  chart.data.datasets = series.map(({ label, points }, index) => {
    const color = cssVariable(`--series-${index}`);
    const pointRadius = points.map((_, position) => (position === points.length - 1 ? 2.5 : 0));
    return {
      label,
      data: points,
      pointRadius,
      fill: true,
      clip: 4,
      borderColor: color,
      pointBackgroundColor: color,
      backgroundColor: `${color}18`,
    };
  });
  chart.update();
}

function configuration({ format }: Axis): ChartConfiguration<"line"> {
  const ticks = { color: cssVariable("--text-muted"), font: { family: cssVariable("--font"), size: 11 } };
  return {
    type: "line",
    data: { datasets: [] },
    options: {
      animation: false,
      maintainAspectRatio: false,
      interaction: { mode: "index", intersect: false },
      elements: { line: { borderWidth: 1.75, cubicInterpolationMode: "monotone" } },
      scales: {
        x: {
          type: "linear",
          grid: { display: false, drawBorder: false },
          ticks: {
            ...ticks,
            maxTicksLimit: 5,
            maxRotation: 0,
            includeBounds: false,
            callback: (time) => [formatClock(Number(time)), formatZone(Number(time))],
          },
        },
        y: {
          min: 0,

          grid: { color: cssVariable("--border"), drawBorder: false, drawTicks: false },
          ticks: { ...ticks, padding: 8, count: VALUE_STEPS + 1, callback: (value) => format(Number(value)) },
        },
      },
      plugins: {
        tooltip: {
          displayColors: false,
          callbacks: {
            title: ([item]) => (item ? `${formatClock(item.parsed.x)} ${formatZone(item.parsed.x)}` : ""),
            label: ({ dataset, parsed }) => `${dataset.label ?? ""}: ${format(parsed.y)}`,
          },
        },
      },
    },
  };
}
