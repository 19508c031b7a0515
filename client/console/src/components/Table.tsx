import { MouseEvent, ReactNode, useState } from "react";
import { formatCount } from "../lib/format";
import { navigate } from "../lib/route";
import { IconButton } from "./Button";
import { Icon } from "./Icon";

export interface Column<Row> {
  title: string;
  cell: (row: Row) => ReactNode;
  sortBy?: (row: Row) => string | number | undefined;
  kind?: "name" | "number" | "actions"; // a name takes the spare width, and is cut with an ellipsis
  secondary?: boolean; // hidden on narrow screens
}

interface Sort {
  title: string;
  descending: boolean;
}

interface TableProps<Row> {
  rows: Row[];
  columns: Column<Row>[];
  rowKey: (row: Row) => string | number;
  rowHref?: (row: Row) => string;
  empty?: ReactNode;
  pageSize?: number;
}

export function Table<Row>({ rows, columns, rowKey, rowHref, empty, pageSize = 50 }: TableProps<Row>) {
  const [sort, setSort] = useState<Sort>();
  const [wantedPage, setPage] = useState(0);
  if (rows.length === 0) return <>{empty}</>;

  const page = Math.min(wantedPage, Math.ceil(rows.length / pageSize) - 1);
  const visible = sorted(rows, columns, sort).slice(page * pageSize, (page + 1) * pageSize);

  function sortBy({ title, kind }: Column<Row>) {
    setSort({ title, descending: sort?.title === title ? !sort.descending : kind === "number" });
    setPage(0);
  }

  return (
    <>
      <div className="table-scroll">
        <table>
          <thead>
            <tr>
              {columns.map((column) => (
                <Heading key={column.title} column={column} sort={sort} onSort={() => sortBy(column)} />
              ))}
            </tr>
          </thead>
          <tbody>
            {visible.map((row) => (
              <tr
                key={rowKey(row)}
                className={rowHref && "linked"}
                onClick={rowHref && ((event) => followRow(event, rowHref(row)))}
              >
                {columns.map((column) => (
                  <td key={column.title} className={classOf(column)}>
                    {column.cell(row)}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {rows.length > pageSize && (
        <footer className="card-footer">
          <span>
            {formatCount(page * pageSize + 1)}–{formatCount(page * pageSize + visible.length)} of{" "}
            {formatCount(rows.length)}
          </span>
          <span className="row">
            <IconButton icon="left" label="Previous page" disabled={page === 0} onClick={() => setPage(page - 1)} />
            <IconButton
              icon="right"
              label="Next page"
              disabled={(page + 1) * pageSize >= rows.length}
              onClick={() => setPage(page + 1)}
            />
          </span>
        </footer>
      )}
    </>
  );
}

function Heading<Row>({ column, sort, onSort }: { column: Column<Row>; sort?: Sort; onSort: () => void }) {
  const direction = sort?.title !== column.title ? undefined : sort.descending ? "descending" : "ascending";
  return (
    <th scope="col" className={classOf(column)} aria-sort={direction}>
      {column.sortBy ? (
        <button type="button" onClick={onSort}>
          {column.title}
          {direction && <Icon name={direction === "descending" ? "down" : "up"} />}
        </button>
      ) : (
        <span className={column.kind === "actions" ? "visually-hidden" : undefined}>{column.title}</span>
      )}
    </th>
  );
}

/** A click anywhere in a row follows its link, unless it hits a control or ends a text selection. */
function followRow(event: MouseEvent, href: string): void {
  const onControl = event.target instanceof Element && event.target.closest("a, button, dialog");
  if (!onControl && !getSelection()?.toString()) navigate(href);
}

function classOf<Row>({ kind, secondary }: Column<Row>): string {
  return [kind, secondary && "secondary"].filter(Boolean).join(" ");
}

const COLLATOR = new Intl.Collator("en", { numeric: true });

/** Unknown values sort last in both directions. */
function sorted<Row>(rows: Row[], columns: Column<Row>[], sort?: Sort): Row[] {
  const valueOf = columns.find(({ title }) => title === sort?.title)?.sortBy;
  if (!valueOf) return rows;
  const sign = sort?.descending ? -1 : 1;
  return [...rows].sort((first, second) => {
    const [a, b] = [valueOf(first), valueOf(second)];
    if (a === undefined || b === undefined) return Number(a === undefined) - Number(b === undefined);
    return sign * (typeof a === "number" && typeof b === "number" ? a - b : COLLATOR.compare(String(a), String(b)));
  });
}
