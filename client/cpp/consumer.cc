#include "client/cpp/consumer.h"

#include <map>

#include "client/cpp/consumer_core.h"

namespace flotilla::client {

Result<std::unique_ptr<Consumer>> Consumer::Open(Client& client, const ConsumerOptions& options) {
  if (options.topic.empty()) {
    return Error(ErrorCode::kInvalidArgument, reasons::kInvalidArgument, Retry::kNever, "a consumer needs a topic");
  }
  if (Error error = client.RefreshTopic(options.topic); !error.ok()) return error;
  const Result<int32_t> count = client.PartitionCount(options.topic);
  if (!count.ok()) return count.error();
  std::vector<int32_t> partitions = options.partitions;
  for (int32_t number = 0; options.partitions.empty() && number < *count; ++number) partitions.push_back(number);
  std::map<int32_t, StartAt> starts;
  for (const int32_t number : partitions) starts[number] = options.start;
  for (const auto& [number, offset] : options.resume) {
    const bool is_read = starts.contains(number) || number < 0 || number >= *count;
    if (offset >= 0 && is_read) starts[number] = StartAt::Offset(offset);
  }
  for (const auto& [number, start] : starts) {
    if (number >= 0 && number < *count) continue;
    return Error(ErrorCode::kNotFound, reasons::kPartitionNotFound, Retry::kNever,
                 "topic \"" + options.topic + "\" has partitions 0 to " + std::to_string(*count - 1) + ", not " + std::to_string(number));
  }
  auto core = std::make_shared<ConsumerCore>(client, options);
  for (const auto& [number, start] : starts) core->Add({.topic = options.topic, .partition = number}, {.start = start});
  return std::unique_ptr<Consumer>(new Consumer(std::move(core), options.topic));
}

Consumer::Consumer(std::shared_ptr<ConsumerCore> core, std::string topic) : core_(std::move(core)), topic_(std::move(topic)) {}
Consumer::~Consumer() { core_->Stop(); }

Result<ConsumerEvent> Consumer::Next(Duration wait) { return core_->Next(wait); }
std::vector<std::pair<int32_t, int64_t>> Consumer::Positions() const { return core_->Positions(); }

Error Consumer::Seek(int32_t partition, int64_t offset) {
  if (offset < 0) {
    return Error(ErrorCode::kInvalidArgument, reasons::kInvalidArgument, Retry::kNever,
                 "offset " + std::to_string(offset) + " is negative; offsets begin at 0");
  }
  core_->Seek({.topic = topic_, .partition = partition}, offset);
  return CheckPartition(partition);
}

Error Consumer::Pause(int32_t partition) {
  core_->Pause({.topic = topic_, .partition = partition}, true);
  return CheckPartition(partition);
}

Error Consumer::Resume(int32_t partition) {
  core_->Pause({.topic = topic_, .partition = partition}, false);
  return CheckPartition(partition);
}

Error Consumer::CheckPartition(int32_t partition) const {
  if (core_->Has({.topic = topic_, .partition = partition})) return {};
  return Error(ErrorCode::kNotFound, reasons::kPartitionNotFound, Retry::kNever,
               "this consumer does not read " + topic_ + "/" + std::to_string(partition));
}

}  // namespace flotilla::client
