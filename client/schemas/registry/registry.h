// The state of a schema registry, and the records of the topic _schemas that change it. No I/O. Any thread, while nothing is applied.
//
// The records are those of Confluent's registry. Keys and values are JSON; a tombstone removes what its key names.
//
//   {"keytype":"SCHEMA","subject":S,"version":V,"magic":1}   {"subject":S,"version":V,"id":7,"schema":"...","deleted":false}, and
//                                                            "schemaType" unless it is AVRO, and "references" if there are any
//   {"keytype":"CONFIG","subject":S,"magic":0}               {"compatibilityLevel":"FULL"}; a null subject is the global setting
//   {"keytype":"MODE","subject":S,"magic":0}                 {"mode":"IMPORT"}; the same
//   {"keytype":"DELETE_SUBJECT","subject":S,"magic":0}       {"subject":S,"version":V} soft-deletes the versions up to V
//   {"keytype":"CLEAR_SUBJECT","subject":S,"magic":0}        removes the soft-deleted versions; we only read it
//   {"keytype":"NOOP","subject":"flotilla","magic":0}        {"idMax":7} outlives the compaction of permanently deleted schemas
#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "client/schemas/json_tree.h"
#include "client/schemas/schema.h"

namespace flotilla::schemas {

struct SubjectVersion {
  auto operator<=>(const SubjectVersion&) const = default;

  std::string subject;
  int32_t version = 0;
};

struct StoredSchema {
  Source source;
  std::string guid;
  // The members "metadata" and "ruleSet" of another registry's record.
  Json extras = Json::object();
  // Registry::DigestOf computes it when it is first needed, so that loading parses no schema.
  mutable std::once_flag digest_once;
  mutable std::string digest;
};

struct Version {
  int32_t id = 0;
  bool deleted = false;  // softly
  std::shared_ptr<const StoredSchema> schema;
};
using Versions = std::map<int32_t, Version>;

struct RegistryRecord {
  std::string key;
  std::optional<std::string> value;
};

// A compatibility level or a mode.
enum class Setting : uint8_t { kLevel, kMode };

// "schema", "schemaType" and "references", as in records, requests and responses. INVALID_SCHEMA.
client::Result<Source> SourceFromJson(const Json& json);
Json SourceToJson(const Source& source);
std::shared_ptr<const StoredSchema> MakeStoredSchema(Source source, const Json& record = kNullJson);
// Equal for the same schema in any spelling.
std::string DigestOf(const Schema& schema, std::vector<Reference> references);

class Registry {
 public:
  struct IdEntry {
    std::shared_ptr<const StoredSchema> schema;
    std::set<SubjectVersion> versions;  // at least one
  };

  // False: the record is malformed or belongs to another context, and is skipped.
  bool Apply(std::string_view key, std::optional<std::string_view> value);

  const std::map<std::string, Versions, std::less<>>& subjects() const { return subjects_; }
  const std::map<int32_t, IdEntry>& ids() const { return ids_; }
  // Null if there is none.
  const Version* Find(std::string_view subject, int32_t version) const;
  // The subject "" has the global setting. Empty: it is not set.
  std::string_view SettingOf(Setting setting, std::string_view subject) const;
  int32_t id_max() const { return id_max_; }
  bool is_full() const { return version_count_ >= kRegistryVersionsMax || bytes_ >= kRegistryBytesMax; }

  client::Result<SchemaPointer> Parse(const StoredSchema& schema) const;
  const std::string& DigestOf(const StoredSchema& schema) const;

  // The records that make a change. A null version and an empty setting make a tombstone.
  RegistryRecord VersionRecord(const SubjectVersion& name, const Version* version) const;
  RegistryRecord SettingRecord(Setting setting, const std::string& subject, const std::string& value) const;
  static RegistryRecord DeleteSubjectRecord(const std::string& subject, int32_t last_version);
  RegistryRecord IdMaxRecord() const;

 private:
  bool ApplyVersion(const SubjectVersion& name, const Json& value);
  void Erase(const SubjectVersion& name);
  void ClearDeleted(const std::string& subject);
  std::string KeyAsWritten(const std::string& key) const;

  std::map<std::string, Versions, std::less<>> subjects_;
  std::map<int32_t, IdEntry> ids_;
  std::map<std::pair<Setting, std::string>, std::string> settings_;
  // Compaction compares bytes, so we keep another registry's spelling of a key. By our spelling.
  std::map<std::string, std::string> foreign_keys_;
  int32_t id_max_ = 0;
  size_t version_count_ = 0;
  size_t bytes_ = 0;
};

}  // namespace flotilla::schemas
