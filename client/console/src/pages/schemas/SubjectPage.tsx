import { useMemo, useState } from "react";
import { getCompatibility, getSchema, listVersions, Schema } from "../../api/schemas";
import { Button, CopyButton } from "../../components/Button";
import { Command } from "../../components/Command";
import { Select } from "../../components/Form";
import { Card, Page, Stat, Stats } from "../../components/Layout";
import { Empty, Loaded, Notice } from "../../components/States";
import { Column, Table } from "../../components/Table";
import { UserText } from "../../components/UserText";
import { useQuery } from "../../hooks/useQuery";
import { useParameter } from "../../hooks/useRoute";
import { flotilla } from "../../lib/command";
import { diffLines, Line, linesOf } from "../../lib/diff";
import { formatCount, plural, UNKNOWN } from "../../lib/format";
import { formatJson, tryParseDocument } from "../../lib/json";
import { href, subjectHref } from "../../lib/route";

const LINES_PER_STEP = 2000;
const MARKS = { same: "  ", removed: "- ", added: "+ ", skipped: "  " };

const REFERENCE_COLUMNS: Column<NonNullable<Schema["references"]>[number]>[] = [
  { title: "Name", kind: "name", cell: ({ name }) => <UserText text={name} /> },
  {
    title: "Subject",
    cell: ({ subject, version }) => (
      <a href={subjectHref(subject, version)}>
        <UserText text={subject} />
      </a>
    ),
  },
  { title: "Version", kind: "number", cell: ({ version }) => version },
];

export function SubjectPage({ name }: { name: string }) {
  const versions = useQuery(name, (signal) => listVersions(name, signal));
  return (
    <Page
      title={name}
      parent={{ label: "Schemas", href: href(["schemas"]) }}
      subtitle={versions.data && plural(versions.data.length, "version")}
    >
      <Loaded query={versions}>{(data) => <Versions subject={name} versions={data} />}</Loaded>
    </Page>
  );
}

function Versions({ subject, versions }: { subject: string; versions: number[] }) {
  const [chosen, setVersion] = useParameter("version");
  const [base, setBase] = useParameter("compare");
  const version = chosen || String(versions[versions.length - 1]);
  const compatibility = useQuery(subject, (signal) => getCompatibility(subject, signal));
  const schemas = useQuery([subject, version, base], (signal) =>
    Promise.all([getSchema(subject, version, signal), base ? getSchema(subject, base, signal) : undefined]),
  );
  const newestFirst = [...new Set([...versions.map(String), version])].reverse();
  const options = (label: string) => newestFirst.map((number) => [number, `${label} ${number}`] as const);

  return (
    <>
      <div className="toolbar">
        <Select label="Version" value={version} options={options("Version")} onChange={setVersion} />
        <Select
          label="Compare with"
          value={base}
          options={[
            ["", "No comparison"],
            ...options("Changes from version").filter(([number]) => number !== version || number === base),
          ]}
          onChange={setBase}
        />
      </div>
      <Loaded query={schemas}>
        {([schema, baseSchema]) => (
          <>
            <Stats>
              <Stat label="Type" value={schema.schemaType ?? "AVRO"} />
              <Stat label="Schema id" value={schema.id} />
              <Stat label="Compatibility" value={compatibility.data ?? UNKNOWN} note={compatibility.error?.message} />
            </Stats>
            {Boolean(schema.references?.length) && (
              <Card title="References">
                <Table rows={schema.references ?? []} columns={REFERENCE_COLUMNS} rowKey={({ name }) => name} />
              </Card>
            )}
            {baseSchema ? <Changes before={baseSchema} after={schema} /> : <Source schema={schema} />}
            <Command text={flotilla("schema get", [subject], "--version", version)} />
          </>
        )}
      </Loaded>
    </>
  );
}

function Source({ schema }: { schema: Schema }) {
  const lines = useMemo(() => linesOf("same", sourceLines(schema)), [schema]);
  return (
    <Card title="Schema" aside={<CopyButton text={schema.schema} label="Copy schema" />}>
      <Lines lines={lines} />
    </Card>
  );
}

function Changes({ before, after }: { before: Schema; after: Schema }) {
  const { lines, minimal } = useMemo(() => diffLines(comparedLines(before), comparedLines(after)), [before, after]);
  return (
    <Card title={`Changes from version ${before.version} to ${after.version}`}>
      {!minimal && (
        <Notice tone="neutral" title="These versions differ too much for an exact diff">
          All lines from the first change to the last are shown as replaced.
        </Notice>
      )}
      {lines.length > 0 ? <Lines lines={lines} marked /> : <Empty icon="ok" title="No changes" />}
    </Card>
  );
}

function Lines({ lines, marked = false }: { lines: Line[]; marked?: boolean }) {
  const [shown, setShown] = useState(LINES_PER_STEP);
  return (
    <>
      <pre className="lines">
        {lines.slice(0, shown).map(({ kind, text }, index) => (
          <span key={index} className={kind}>
            {marked && MARKS[kind]}
            <UserText text={text} />
          </span>
        ))}
      </pre>
      {lines.length > shown && (
        <footer className="card-footer">
          The first {formatCount(shown)} of {plural(lines.length, "line")}
          <Button onClick={() => setShown(shown + LINES_PER_STEP)}>Show more</Button>
        </footer>
      )}
    </>
  );
}

function sourceLines({ schemaType, schema }: Schema): string[] {
  const json = schemaType === "PROTOBUF" ? null : tryParseDocument(schema);
  return (json ? formatJson(json, "  ") : schema).split("\n");
}

/** Two versions may differ only in their references. */
function comparedLines(schema: Schema): string[] {
  const references = schema.references?.map(({ name, subject, version }) => `reference ${name}=${subject}:${version}`);
  return [...(references ?? []), ...sourceLines(schema)];
}
