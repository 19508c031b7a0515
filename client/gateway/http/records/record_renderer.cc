#include "client/gateway/http/records/record_renderer.h"

#include <algorithm>
#include <utility>

namespace flotilla::gateway::web {
namespace {

// About a twentieth of a second.
constexpr size_t kDecodedBytesPerJob = size_t{16} << 20;
// For a stream: until a lookup is repeated, and the grants are checked again.
constexpr Duration kRendererSchemasAgeMax = std::chrono::seconds(5);

}  // namespace

Task<void> RecordRenderer::Prepare(const Services& services, Caller& caller, const client::FetchedMessage& message) {
  if (!format_.decoding.uses_registry) co_return;
  std::set<schemas::SchemaName> names;
  schemas::CollectSchemaNames(message, kSchemaNamesMax, names);
  const auto is_known = [this](const schemas::SchemaName& name) { return schemas_.found.contains(name); };
  if (services.loop.Now() < schemas_expire_at_ && std::ranges::all_of(names, is_known)) co_return;
  SchemaSet resolved = co_await services.schemas.ResolveFor(caller, topic_, names);
  schemas_ = std::move(resolved);
  schemas_expire_at_ = services.loop.Now() + kRendererSchemasAgeMax;
}

Task<void> RecordRenderer::Run(const Services& services, std::function<void()> job) {
  work_before_job_ = decoder_.work();
  if (!format_.decoding.uses_registry) co_return job();
  const Task<void> task = services.schemas.workers().Run(std::move(job));
  co_await task;
}

bool RecordRenderer::Select(const client::RecordCursor& record) {
  decoded_ = &decoder_.Decode(record);
  return filter_.Matches(record, *decoded_);
}

std::string RecordRenderer::Json(int32_t partition, const client::RecordCursor& record) const {
  return cli::RecordJson(topic_, partition, record, format_.truncate_bytes, *decoded_);
}

size_t RecordRenderer::SizeOf(const client::RecordCursor& record) const {
  return std::min(std::max(record.raw().size(), decoded_->key.json.size() + decoded_->value.json.size()), format_.truncate_bytes);
}

bool RecordRenderer::is_job_full() const { return decoder_.work() - work_before_job_ >= kDecodedBytesPerJob; }

}  // namespace flotilla::gateway::web
