import { listLatestVersions, SubjectVersion } from "../../api/schemas";
import { Command } from "../../components/Command";
import { matchesFilter, SearchInput } from "../../components/Form";
import { Card, Page } from "../../components/Layout";
import { Empty, Loaded } from "../../components/States";
import { Column, Table } from "../../components/Table";
import { UserText } from "../../components/UserText";
import { useQuery } from "../../hooks/useQuery";
import { useParameter } from "../../hooks/useRoute";
import { plural } from "../../lib/format";
import { subjectHref } from "../../lib/route";

const typeOf = ({ schemaType = "AVRO" }: SubjectVersion) => schemaType;

const COLUMNS: Column<SubjectVersion>[] = [
  {
    title: "Subject",
    kind: "name",
    sortBy: ({ subject }) => subject,
    cell: ({ subject }) => (
      <a href={subjectHref(subject)}>
        <UserText text={subject} />
      </a>
    ),
  },
  { title: "Type", sortBy: typeOf, cell: typeOf },
  { title: "Latest version", kind: "number", sortBy: ({ version }) => version, cell: ({ version }) => version },
  { title: "Schema id", kind: "number", secondary: true, sortBy: ({ id }) => id, cell: ({ id }) => id },
];

export function SchemasPage() {
  const subjects = useQuery("subjects", listLatestVersions);
  const [filter, setFilter] = useParameter("q");
  const empty = filter ? (
    <Empty icon="search" title="No subject matches" />
  ) : (
    <Empty icon="schemas" title="No schemas yet">
      <Command text="flotilla schema register TOPIC-value FILE.avsc" />
    </Empty>
  );

  return (
    <Page title="Schemas" subtitle="The subjects of the schema registry.">
      <div className="toolbar">
        <SearchInput label="Search subjects" value={filter} onChange={setFilter} />
        <span className="muted">{subjects.data && plural(subjects.data.length, "subject")}</span>
      </div>
      <Card>
        <Loaded query={subjects}>
          {(all) => (
            <Table
              rows={all.filter(({ subject }) => matchesFilter(subject, filter))}
              columns={COLUMNS}
              rowKey={({ subject }) => subject}
              rowHref={({ subject }) => subjectHref(subject)}
              empty={empty}
            />
          )}
        </Loaded>
      </Card>
    </Page>
  );
}
