import { Series, TimeChart } from "../../components/TimeChart";
import { formatBytes, formatCompact } from "../../lib/format";
import { Rates, TrafficPoint } from "../../lib/traffic";

export function TrafficCharts({ history }: { history: TrafficPoint[] }) {
  function series(label: string, rate: keyof Rates): Series {
    return { label, points: history.map(({ timeMs, rates }) => ({ x: timeMs, y: rates?.[rate] ?? NaN })) };
  }

  return (
    <div className="columns">
      <TimeChart title="Records per second" series={[series("In", "recordsIn")]} format={formatCompact} />
      <TimeChart
        title="Bytes per second"
        series={[series("In", "bytesIn"), series("Out", "bytesOut")]}
        format={formatBytes}
      />
    </div>
  );
}
