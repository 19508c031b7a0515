import { Series, TimeChart } from "../../components/TimeChart";
import { BYTES_AXIS, COUNT_AXIS } from "../../lib/axes";
import { Rates, TrafficPoint } from "../../lib/traffic";

export function TrafficCharts({ history }: { history: TrafficPoint[] }) {
  function series(label: string, rate: keyof Rates): Series {
    const points = history.map(({ timeMs, rates, incomplete }) => {
      const y = rates?.[rate] ?? NaN;
      return { x: timeMs, y: incomplete && y === 0 ? NaN : y };
    });
    return { label, points, incomplete: history[history.length - 1]?.incomplete };
  }

  return (
    <div className="columns">
      <TimeChart title="Records per second" series={[series("In", "recordsIn")]} axis={COUNT_AXIS} />
      <TimeChart
        title="Bytes per second"
        series={[series("In", "bytesIn"), series("Out", "bytesOut")]}
        axis={BYTES_AXIS}
      />
    </div>
  );
}
