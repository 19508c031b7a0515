"""The measurements of a run, their JSON file, and their medians."""
import dataclasses
import json
import pathlib
import statistics

from comparison.plan import Figure, Row

# The machine's limits are recorded as a workload and a system of this name.
MACHINE = "machine"


@dataclasses.dataclass
class Sample:
    round: int
    workload: str
    system: str
    metrics: dict[str, float] = dataclasses.field(default_factory=dict)
    error: str = ""  # a failed sample has no metrics


@dataclasses.dataclass
class Results:
    rows: list[str]
    systems: list[str]
    rounds: int
    seconds: float
    sustained_gb: float
    sustained_rounds: int
    warm_up_s: float
    cores: int
    date: str
    versions: list[str] = dataclasses.field(default_factory=list)
    still_rising: bool = False  # when the warm-up ended
    complete: bool = False
    samples: list[Sample] = dataclasses.field(default_factory=list)

    def save(self, path: pathlib.Path) -> None:
        temporary = path.with_name(path.name + ".tmp")
        temporary.write_text(json.dumps(dataclasses.asdict(self), indent=1) + "\n")
        temporary.replace(path)

    @staticmethod
    def load(path: pathlib.Path) -> "Results":
        fields = json.loads(path.read_text())
        if "samples" not in fields:
            raise ValueError("it has no samples, so compare.py did not write it")
        fields["samples"] = [Sample(**sample) for sample in fields["samples"]]
        return Results(**fields)

    def title(self, row: Row) -> str:
        return row.title.format(sustained_gb=self.sustained_gb)

    def median(self, figure: Figure, system: str) -> float | None:
        values = [sample.metrics[figure.metric] for sample in self.samples
                  if (sample.workload, sample.system) == (figure.workload, system) and figure.metric in sample.metrics]
        return statistics.median(values) if values else None

    def failures(self) -> list[Sample]:
        return [sample for sample in self.samples if sample.error]

    def text(self, row: Row, system: str) -> str:
        """The medians of a row, such as "33.0 k / 21.0 k". Empty if the system did not run the row."""
        texts = [self._figure_text(figure, system) for figure in row.figures]
        return " / ".join(text or "–" for text in texts) if any(texts) else ""

    def _figure_text(self, figure: Figure, system: str) -> str:
        failed = any((sample.workload, sample.system) == (figure.workload, system) for sample in self.failures())
        median = self.median(figure, system)
        if median is None:
            return "failed" if failed else ""
        return number_text(median) + (" (a round failed)" if failed else "")


def number_text(value: float) -> str:
    if value >= 10_000:
        return f"{value / 1000:.1f} k"
    return f"{value:,.{0 if value >= 100 else 1 if value >= 10 else 2}f}"


def rounds_text(count: int) -> str:
    return "1 round" if count == 1 else f"{count} rounds"
