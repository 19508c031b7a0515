"""The results as an SVG bar chart, with a panel for each row. It has no background, and its colours suit light and dark pages."""
import statistics
from xml.sax.saxutils import escape

from comparison.plan import ROWS, SYSTEMS, Row
from comparison.results import Results, rounds_text

GREY, BLUE = "#757d87", "#2f7de1"
MARGIN, PANEL_WIDTH, TITLE_HEIGHT, PANEL_GAP = 10, 430, 42, 20
LINE_HEIGHT, BAR_HEIGHT, BAR_LEFT, BAR_LENGTH_MAX = 19, 13, 112, 190
COLUMNS = 2
# A bar is cut off at so many times the panel's median, or one outlier would flatten the others.
OUTLIER_FACTOR = 6
LEGEND_LINES = 7


def text(x: float, y: float, content: str, attributes: str = "") -> str:
    return f'<text x="{x:.1f}" y="{y:.1f}"{attributes}>{escape(content)}</text>'


def bar(x: float, y: float, length: float, height: float, colour: str, durable: bool, cut_off: bool = False) -> str:
    end = f"l6 {height / 2:g}l-6 {height / 2:g}" if cut_off else f"v{height:g}"
    opacity = 1 if durable else 0.2
    return f'<path d="M{x:g} {y:g}h{length:.1f}{end}H{x:g}z" fill="{colour}" fill-opacity="{opacity}" stroke="{colour}"/>'


def panel(results: Results, row: Row) -> list[str]:
    systems = [system for system in results.systems if results.text(row, system)]
    medians = {system: [results.median(figure, system) for figure in row.figures] for system in systems}
    values = [value for found in medians.values() for value in found if value]
    full_scale = min(max(values), OUTLIER_FACTOR * statistics.median(values)) if values else 1
    shapes = [text(0, 14, results.title(row), ' font-size="14" font-weight="bold"'),
              text(0, 31, f"{row.unit}, {'higher' if row.higher_is_better else 'lower'} is better")]
    for line, name in enumerate(systems):
        system, top = SYSTEMS[name], TITLE_HEIGHT + line * LINE_HEIGHT
        colour, step = BLUE if system.ours else GREY, (BAR_HEIGHT + 2) / len(row.figures)
        lengths = [BAR_LENGTH_MAX * min((value or 0) / full_scale, 1) for value in medians[name]]
        for number, (value, length) in enumerate(zip(medians[name], lengths)):
            if value is not None:
                shapes.append(bar(BAR_LEFT, top + number * step, length, step - 2.5, colour, system.durable, value > full_scale))
        shapes += [text(BAR_LEFT - 8, top + 11, system.title, f' text-anchor="end" fill="{colour}"'),
                   text(BAR_LEFT + max(lengths) + 10, top + 11, results.text(row, name), f' fill="{colour}"')]
    return shapes


def legend(results: Results) -> list[str]:
    keys = [("acknowledges after a sync to disk", True, False), ("acknowledges from memory", False, False),
            ("longer than the scale", True, True)]
    lines = ["Three nodes, three replicas, records of 1 KiB.",
             f"Nodes and client share {results.cores} cores and one disk.",
             f"Medians of {rounds_text(results.rounds)} of {results.seconds:g} s{'' if results.complete else '; incomplete'}.",
             ", ".join(results.versions)]
    shapes = []
    for line, (meaning, durable, cut_off) in enumerate(keys):
        top = 4 + line * LINE_HEIGHT
        shapes += [bar(1, top, 18 if cut_off else 24, BAR_HEIGHT - 1, GREY, durable, cut_off), text(34, top + 11, meaning)]
    return shapes + [text(0, 24 + line * LINE_HEIGHT, content) for line, content in enumerate(lines, len(keys))]


def svg(results: Results) -> str:
    panels = [*(panel(results, ROWS[name]) for name in results.rows), legend(results)]
    panel_height = max(TITLE_HEIGHT + len(results.systems) * LINE_HEIGHT, LEGEND_LINES * LINE_HEIGHT) + PANEL_GAP
    width, height = 2 * MARGIN + COLUMNS * PANEL_WIDTH, MARGIN + (len(panels) + COLUMNS - 1) // COLUMNS * panel_height
    lines = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}" role="img"'
             f' font-family="Helvetica, Arial, sans-serif" font-size="12" fill="{GREY}">',
             "<title>Throughput, CPU and latency of Flotilla, Kafka and NATS</title>"]
    for number, shapes in enumerate(panels):
        x, y = MARGIN + number % COLUMNS * PANEL_WIDTH, MARGIN + number // COLUMNS * panel_height
        lines += [f'<g transform="translate({x} {y})">', *shapes, "</g>"]
    return "\n".join([*lines, "</svg>\n"])
