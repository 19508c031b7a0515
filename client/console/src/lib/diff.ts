export interface Line {
  kind: "same" | "removed" | "added" | "skipped";
  text: string;
}

// These bound the time and the memory of the search.
const EDITS_MAX = 2000;
const COMPARISONS_MAX = 20_000_000;
const CONTEXT_LINES = 3;

/**
 * The changed lines with their context; none if the texts are equal. If they differ too much, `minimal` is false, and
 * everything from the first change to the last counts as replaced.
 */
export function diffLines(before: string[], after: string[]): { lines: Line[]; minimal: boolean } {
  const shorter = Math.min(before.length, after.length);
  let [head, tail] = [0, 0];
  while (head < shorter && before[head] === after[head]) head++;
  while (head + tail < shorter && before[before.length - 1 - tail] === after[after.length - 1 - tail]) tail++;
  const [removed, added] = [before.slice(head, before.length - tail), after.slice(head, after.length - tail)];
  if (removed.length + added.length === 0) return { lines: [], minimal: true };

  const edits = shortestEdits(removed, added);
  const middle = edits ?? [...linesOf("removed", removed), ...linesOf("added", added)];
  const all = [
    ...linesOf("same", before.slice(0, head)),
    ...middle,
    ...linesOf("same", before.slice(before.length - tail)),
  ];
  return { lines: skipUnchanged(all), minimal: edits !== null };
}

export function linesOf(kind: Line["kind"], texts: string[]): Line[] {
  return texts.map((text) => ({ kind, text }));
}

/** One edit and the equal lines after it. The path has then consumed `x` old lines and `y` new lines. */
interface Path {
  x: number;
  y: number;
  previous?: Path;
}

/** Myers' algorithm: each round extends the furthest path of every diagonal by one edit. Null: a limit was reached. */
function shortestEdits(before: string[], after: string[]): Line[] | null {
  let paths: Path[] = [{ x: 0, y: 0 }];
  let comparisons = 0;
  while (paths.length <= EDITS_MAX) {
    const next: Path[] = [];
    for (const path of paths) {
      for (; path.x < before.length && before[path.x] === after[path.y]; path.x++, path.y++) comparisons++;
      if (path.x === before.length && path.y === after.length) return traceBack(path, before, after);
      if (comparisons > COMPARISONS_MAX) return null;
      // An addition here reaches the same diagonal as a removal on the previous one.
      const rival = next.pop();
      next.push(rival && rival.x > path.x ? rival : { x: path.x, y: path.y + 1, previous: path });
      next.push({ x: path.x + 1, y: path.y, previous: path });
    }
    paths = next;
  }
  return null;
}

function traceBack(end: Path, before: string[], after: string[]): Line[] {
  const steps: Line[][] = [];
  let path = end;
  for (; path.previous; path = path.previous) {
    const { x, y } = path.previous;
    const removes = path.x - path.y > x - y;
    steps.push(linesOf("same", before.slice(removes ? x + 1 : x, path.x)));
    steps.push(removes ? linesOf("removed", before.slice(x, x + 1)) : linesOf("added", after.slice(y, y + 1)));
  }
  return [linesOf("same", before.slice(0, path.x)), ...steps.reverse()].flat();
}

function skipUnchanged(lines: Line[]): Line[] {
  const kept: Line[] = [];
  lines.forEach((line, index) => {
    const near = lines.slice(Math.max(0, index - CONTEXT_LINES), index + CONTEXT_LINES + 1);
    if (near.some(({ kind }) => kind !== "same")) kept.push(line);
    else if (kept[kept.length - 1]?.kind !== "skipped") kept.push({ kind: "skipped", text: "…" });
  });
  return kept;
}
