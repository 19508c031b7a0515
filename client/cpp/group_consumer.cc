#include "client/cpp/group_consumer.h"

#include "client/cpp/group_consumer_core.h"

namespace flotilla::client {
namespace {

constexpr Duration kSessionMin = std::chrono::seconds(5);
constexpr Duration kSessionMax = std::chrono::hours(1);
constexpr Duration kRunWait = std::chrono::seconds(1);
constexpr Duration kLeaveTimeout = std::chrono::seconds(5);

Error Invalid(std::string message) {
  return Error(ErrorCode::kInvalidArgument, reasons::kInvalidArgument, Retry::kNever, std::move(message));
}

Error Check(const GroupConsumerOptions& options) {
  if (options.group.empty()) return Invalid("a group consumer needs a group");
  if (options.topics.empty()) return Invalid("a group consumer needs topics");
  if (options.start.kind == StartAt::Kind::kOffset) return Invalid("a group cannot start at an offset, because partitions differ");
  if (options.records_max < 1) return Invalid("records_max is " + std::to_string(options.records_max) + "; use 1 or more");
  if (options.session < kSessionMin || options.session > kSessionMax) {
    return Invalid("session is " + std::to_string(options.session / std::chrono::milliseconds(1)) + " ms; use 5 seconds to 1 hour");
  }
  return {};
}

}  // namespace

Result<std::unique_ptr<GroupConsumer>> GroupConsumer::Open(Client& client, const GroupConsumerOptions& options) {
  if (Error error = Check(options); !error.ok()) return error;
  auto core = std::make_shared<GroupConsumerCore>(client, options);
  if (Error error = core->Start(); !error.ok()) return error;
  return std::unique_ptr<GroupConsumer>(new GroupConsumer(std::move(core)));
}

GroupConsumer::GroupConsumer(std::shared_ptr<GroupConsumerCore> core) : core_(std::move(core)) {}
GroupConsumer::~GroupConsumer() { core_->Stop(kLeaveTimeout); }

Result<FetchedMessage> GroupConsumer::Next(Duration wait) { return core_->Next(wait); }

Error GroupConsumer::Run(const std::function<void(const FetchedMessage& records)>& handle) {
  while (true) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const FetchedMessage records, core_->Next(kRunWait));
    if (!records.batches.empty()) {
      handle(records);
    } else if (core_->interrupted() || core_->at_end()) {
      return {};
    }
  }
}

void GroupConsumer::Stop() { core_->Interrupt(); }

Error GroupConsumer::Commit(Duration timeout) { return core_->Commit(nullptr, 0, timeout); }
Error GroupConsumer::Commit(const std::string& topic, int32_t partition, int64_t offset, Duration timeout) {
  const TopicPartition one{.topic = topic, .partition = partition};
  return core_->Commit(&one, offset, timeout);
}

Error GroupConsumer::StoreOffset(const std::string& topic, int32_t partition, int64_t offset) {
  return core_->StoreOffset({.topic = topic, .partition = partition}, offset);
}

Error GroupConsumer::Seek(const std::string& topic, int32_t partition, int64_t offset) {
  return core_->Seek({.topic = topic, .partition = partition}, offset);
}
Error GroupConsumer::Pause(const std::string& topic, int32_t partition) {
  return core_->Pause({.topic = topic, .partition = partition}, true);
}
Error GroupConsumer::Resume(const std::string& topic, int32_t partition) {
  return core_->Pause({.topic = topic, .partition = partition}, false);
}

std::vector<GroupPlace> GroupConsumer::Places() const { return core_->Places(); }
bool GroupConsumer::caught_up() const { return core_->caught_up(); }
bool GroupConsumer::at_end() const { return core_->at_end(); }
Error GroupConsumer::refusal() const { return core_->refusal(); }
Error GroupConsumer::Close(Duration timeout) { return core_->Close(timeout); }

}  // namespace flotilla::client
