// The options with which commands find a schema registry, read schema files, and decode or encode records.
#pragma once

#include <map>
#include <memory>
#include <ostream>
#include <string>
#include <vector>

#include "client/cli/command_line.h"
#include "client/cli/session.h"
#include "client/schemas/record_codec.h"

namespace flotilla::cli {

struct RegistryOptions {
  std::string url;
  std::string ca_file;
  bool login = false;
  std::string topic = "_schemas";
};
void AddRegistryOptions(Command command, RegistryOptions& options);
// Makes no call. The URL is empty without --registry.
client::Result<schemas::RemoteRegistry> RemoteRegistryOf(Session& session, const RegistryOptions& options);
// `session` outlives the endpoint. Without `may_create`, a topic other than the default must exist.
client::Result<schemas::Endpoint> OpenRegistry(Session& session, const RegistryOptions& options, bool may_create = false);

// Without references. "-" is the standard input. `type` may be empty if the file's name tells it.
client::Result<schemas::Source> ReadSchemaFile(Session& session, const std::string& path, const std::string& type);

// The file that a .proto file imports as `name`: in its folder or one above, or in the current folder.
std::string PathOfImport(const std::string& importer, const std::string& name);

struct DecodeFlags {
  bool decode = false;
  std::string schema_file;
  std::string key_schema_file;
  std::string message;
  bool integer_key = false;
  std::vector<std::string> integer_headers;
  RegistryOptions registry;

  bool uses_schemas() const { return decode || !schema_file.empty() || !key_schema_file.empty(); }
};
void AddDecodeFlags(Command command, DecodeFlags& flags);

// Decodes records, and reports those that it cannot.
class ReportingDecoder {
 public:
  static client::Result<std::unique_ptr<ReportingDecoder>> Open(Session& session, const DecodeFlags& flags);
  ReportingDecoder(Session& session, schemas::DecodeOptions options, schemas::Endpoint registry);

  const DecodedRecord& Decode(std::string_view topic, int32_t partition, const client::RecordCursor& record);
  // Turns success into a partial failure if a record was not decoded.
  int Finish(int exit_code);

 private:
  struct Lookup {
    schemas::FoundPointer found;
    MonotonicTime retry_at;  // of a failure
  };
  const schemas::FoundSchema& Find(const schemas::SchemaName& name);

  Session& session_;
  const schemas::DecodeOptions options_;
  const schemas::Endpoint registry_;
  std::map<schemas::SchemaName, Lookup> lookups_;
  size_t looked_up_bytes_ = 0;
  Lookup outage_;
  std::map<std::string, schemas::RecordDecoder, std::less<>> decoders_;  // by topic
  int64_t failures_ = 0;
};

struct EncodeFlags {
  std::string subject;
  std::string key_subject;
  std::string version;
  std::string message;
  std::string key_message;
  RegistryOptions registry;
};
void AddEncodeFlags(Command command, EncodeFlags& flags);
// Without a subject it changes no record.
client::Result<schemas::RecordEncoder> OpenEncoder(Session& session, const EncodeFlags& flags);

}  // namespace flotilla::cli
