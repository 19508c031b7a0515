import { Series, TimeChart } from "../../components/TimeChart";
import { BYTES_AXIS, COUNT_AXIS } from "../../lib/axes";
import { Rates, TrafficPoint } from "../../lib/traffic";

export function TrafficCharts({ history }: { history: TrafficPoint[] }) {
  function series(label: string, rate: keyof Rates): Series {
    return { label, points: history.map(({ timeMs, rates }) => ({ x: timeMs, y: rates?.[rate] ?? NaN })) };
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
