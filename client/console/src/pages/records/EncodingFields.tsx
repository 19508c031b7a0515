import { useId } from "react";
import { Encoding } from "../../api/records";
import { TextField } from "../../components/Form";
import { Query } from "../../hooks/useQuery";

interface Props {
  encoding: Encoding;
  subjects: Query<string[]>; // suggestions only: a gateway that uses another registry encodes, but lists no subjects
  onChange: (change: Partial<Encoding>) => void;
}

export function EncodingFields({ encoding, subjects, onChange }: Props) {
  const list = useId();
  const field = (name: keyof Encoding) => ({
    value: encoding[name],
    onChange: (text: string) => onChange({ [name]: text }),
  });
  return (
    <div className="field-row">
      <TextField
        label="Value subject"
        placeholder="None: not encoded"
        list={list}
        help={subjects.error && `Subjects cannot be listed: ${subjects.error.message}`}
        {...field("subject")}
      />
      <TextField label="Key subject" placeholder="None: not encoded" list={list} {...field("key_subject")} />
      {encoding.subject !== "" && (
        <>
          <TextField
            label="Schema version"
            placeholder="Latest"
            inputMode="numeric"
            pattern="\d+"
            {...field("schema_version")}
          />
          <TextField label="Protobuf message" placeholder="The first" {...field("message")} />
        </>
      )}
      <datalist id={list}>
        {subjects.data?.map((subject) => (
          <option key={subject} value={subject} />
        ))}
      </datalist>
    </div>
  );
}
