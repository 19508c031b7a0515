// `kv`: the key-value store.
#include <cstring>
#include <memory>
#include <nlohmann/json.hpp>

#include "client/cli/commands.h"
#include "client/cli/coordination_options.h"
#include "client/cli/exit_codes.h"
#include "client/cli/pages.h"
#include "client/cli/session.h"
#include "client/cli/table.h"
#include "client/cpp/key_watch.h"

namespace flotilla::cli {
namespace {

constexpr size_t kKvValueBytesMax = size_t{64} << 10;
constexpr Duration kKvPollInterval = std::chrono::milliseconds(200);

struct KvOptions {
  std::string path;
  std::optional<std::string> value;
  std::optional<int64_t> if_revision;
  bool if_absent = false;
  std::optional<client::Fence> fence;
  bool stale = false;
  bool exact = false;
  bool with_state = false;
  int64_t from_revision = 0;
  std::optional<uint64_t> count;
};

nlohmann::ordered_json KvJson(const v1::KeyValue& entry) {
  nlohmann::ordered_json object = {{"key", entry.key()}, {"revision", entry.revision()}};
  if (entry.deleted()) return object;
  const bool text = IsUtf8(entry.value());
  object[text ? "value" : "value_base64"] = text ? entry.value() : ToBase64(entry.value());
  object["create_revision"] = entry.create_revision();
  object["owner"] = entry.owner();
  return object;
}

int FailNoSuchKey(Session& session, const std::string& key) {
  return session.Fail(client::Error(client::ErrorCode::kNotFound, "KEY_NOT_FOUND", client::Retry::kNever, "there is no key " + key));
}

int KvGet(Session& session, const KvOptions& options) {
  v1::GetRequest request;
  request.set_key(options.path);
  request.set_stale_ok(options.stale);
  v1::GetResponse response;
  if (const client::Error error = session.Call(request, &response); !error.ok()) return session.Fail(error);
  if (!response.has_entry()) return FailNoSuchKey(session, options.path);
  const std::string text = session.json() ? KvJson(response.entry()).dump() : response.entry().value();
  // The value is printed unchanged, except that text gets a final line feed if it has none.
  session.out() << text << (IsUtf8(text) && !text.ends_with('\n') ? "\n" : "");
  return kExitOk;
}

template <typename Request>
Request KvWriteOf(const KvOptions& options) {
  Request request;
  request.set_key(options.path);
  if (options.if_revision || options.if_absent) request.set_expected_revision(options.if_revision.value_or(0));
  if (options.fence) {
    request.mutable_fence()->set_name(options.fence->name);
    request.mutable_fence()->set_token(options.fence->token);
  }
  return request;
}

int ReportKvWrite(Session& session, const std::string& verb, const std::string& key, int64_t revision) {
  if (session.json()) session.out() << nlohmann::ordered_json{{"key", key}, {"revision", revision}}.dump() << "\n";
  else session.Say(verb + " " + key + " at revision " + std::to_string(revision));
  return kExitOk;
}

int KvPut(Session& session, const KvOptions& options) {
  auto request = KvWriteOf<v1::PutRequest>(options);
  std::string& value = *request.mutable_value();
  if (options.value) {
    value = *options.value;
  } else {
    const TextSource input = session.input();
    value.resize(kKvValueBytesMax + 1);
    value.resize(static_cast<size_t>(input.in.read(value.data(), static_cast<std::streamsize>(value.size())).gcount()));
    if (session.interrupted()) return kExitInterrupted;
    if (input.error() != 0) return session.FailUsage(std::string("cannot read the standard input: ") + std::strerror(input.error()));
    if (value.size() > kKvValueBytesMax) return session.FailUsage("the standard input has more than 65536 bytes, the limit of a value");
  }
  v1::PutResponse response;
  if (const client::Error error = session.Call(request, &response); !error.ok()) return session.Fail(error);
  return ReportKvWrite(session, "put", options.path, response.revision());
}

int KvDelete(Session& session, const KvOptions& options) {
  v1::DeleteResponse response;
  const client::Error error = session.Call(KvWriteOf<v1::DeleteRequest>(options), &response);
  if (!error.ok()) return session.Fail(error);
  return response.deleted() ? ReportKvWrite(session, "deleted", options.path, response.revision()) : FailNoSuchKey(session, options.path);
}

int KvList(Session& session, const KvOptions& options) {
  v1::RangeRequest request;
  request.set_prefix(options.path);
  request.set_stale_ok(options.stale);
  v1::RangeResponse all;
  if (const client::Error error = CallAllPages(session, request, &all); !error.ok()) return session.Fail(error);
  if (session.json()) {
    nlohmann::ordered_json object = {{"entries", nlohmann::ordered_json::array()}};
    for (const v1::KeyValue& entry : all.entries()) object["entries"].push_back(KvJson(entry));
    session.out() << object.dump(1) << "\n";
    return kExitOk;
  }
  Table table({"KEY", "REVISION", "OWNER", "VALUE"});
  for (const v1::KeyValue& entry : all.entries()) {
    const std::string value = session.wide() ? Excerpt(entry.value(), kKvValueBytesMax) : Excerpt(entry.value());
    table.Add({entry.key(), std::to_string(entry.revision()), entry.owner(), value});
  }
  table.Print(session.out());
  return kExitOk;
}

int KvRoots(Session& session) {
  v1::ListRootsResponse all;
  const client::Error error = CallAllPages(session, v1::ListRootsRequest(), &all);
  if (!error.ok()) return session.Fail(error);
  if (session.json()) return session.PrintJson(all), kExitOk;
  Table table({"ROOT"});
  for (const std::string& root : all.roots()) table.Add({root});
  table.Print(session.out());
  return kExitOk;
}

void PrintKvEvent(Session& session, const char* event, const v1::KeyValue& entry) {
  if (session.json()) {
    nlohmann::ordered_json object = {{"event", event}};
    object.update(KvJson(entry));
    session.out() << object.dump() << "\n";
    return;
  }
  session.out() << event << "\t" << entry.revision() << "\t" << entry.key() << "\t" << Excerpt(entry.value(), kKvValueBytesMax) << "\n";
}

int KvWatch(Session& session, const KvOptions& options) {
  v1::WatchRequest request;
  *(options.exact ? request.mutable_key() : request.mutable_prefix()) = options.path;
  request.set_start_revision(options.from_revision);
  request.set_with_state(options.with_state);
  client::KeyWatch watch(session.client(), request);
  for (uint64_t left = options.count.value_or(~uint64_t{0}); left > 0; session.out().flush()) {
    if (session.ShouldEnd()) return kExitInterrupted;
    const client::Result<v1::WatchResponse> events = watch.Next(kKvPollInterval);
    if (!events.ok()) return session.Fail(events.error());
    if (events->compacted()) session.Say("some revisions were compacted; the current state follows");
    if (events->starts_over()) session.out() << (session.json() ? R"({"event":"reset"})" : "reset") << "\n";
    for (const v1::KeyValue& entry : events->state()) PrintKvEvent(session, "state", entry);
    // The changes of one revision come in one message. All are printed, so that resuming at the next revision skips none.
    int64_t revision = 0;
    for (const v1::KeyValue& change : events->changes()) {
      if (left == 0 && change.revision() != revision) break;
      PrintKvEvent(session, change.deleted() ? "delete" : "put", change);
      revision = change.revision();
      if (left > 0) --left;
    }
  }
  return kExitOk;
}

// Also adds the path argument that every subcommand takes. The options live as long as the command.
KvOptions& BindKvOptions(Command command, Session& session, const std::string& argument, int (*run)(Session&, const KvOptions&)) {
  const auto options = std::make_shared<KvOptions>();
  AddPathArgument(command, argument, options->path, "A path such as /billing/settings").Required();
  command.OnParsed([&session, options, run] { session.action = std::bind_front(run, std::ref(session), *options); });
  return *options;
}

void AddKvConditions(Command command, KvOptions& options) {
  command.AddOption("--if-revision", options.if_revision,
                    "Only if the key was last changed at this revision (compare-and-swap); default: unconditional");
  AddFenceFlag(command, options.fence);
}

}  // namespace

void AddKvCommands(Command app, Session& session) {
  constexpr char kStaleHelp[] = "Allow a stale read from the contacted node, which works without a quorum";
  const Command kv = app.AddCommand("kv", "Read, write and watch the key-value store");
  kv.RequireSubcommand();

  const Command get = kv.AddCommand("get", "Print the value of a key; with -o json its revision too");
  get.AddFlag("--stale", BindKvOptions(get, session, "KEY", KvGet).stale, kStaleHelp);

  const Command put = kv.AddCommand("put", "Set a key");
  KvOptions& putting = BindKvOptions(put, session, "KEY", KvPut);
  put.AddRawOption(
      "VALUE", [&putting](const std::string& value) { putting.value = value; }, "The value, up to 64 KiB; default: read standard input");
  AddKvConditions(put, putting);
  put.AddFlag("--if-absent", putting.if_absent, "Only if the key does not exist").Excludes("--if-revision");

  const Command remove = kv.AddCommand("delete", "Delete a key");
  AddKvConditions(remove, BindKvOptions(remove, session, "KEY", KvDelete));

  const Command list = kv.AddCommand("list", "List the keys with a prefix");
  list.AddFlag("--stale", BindKvOptions(list, session, "PREFIX", KvList).stale, kStaleHelp);

  kv.AddCommand("roots", "List the roots that have keys, such as /billing").OnParsed([&session] {
    session.action = std::bind_front(KvRoots, std::ref(session));
  });

  const Command watch = kv.AddCommand("watch", "Print every change to the keys with a prefix");
  KvOptions& watching = BindKvOptions(watch, session, "PREFIX", KvWatch);
  watch.AddFlag("--exact", watching.exact, "Treat PREFIX as one exact key");
  watch.AddOption("--from-revision", watching.from_revision, "First revision to print; default: the next change");
  watch.AddFlag("--state", watching.with_state, "Print the current keys and values first").Excludes("--from-revision");
  watch.AddOption("-n,--count", watching.count, "Exit after this many changes, completing the last revision; default: no limit");
}

}  // namespace flotilla::cli
