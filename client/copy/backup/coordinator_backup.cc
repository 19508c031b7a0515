#include "client/copy/backup/coordinator_backup.h"

#include <algorithm>
#include <optional>
#include <set>

#include "client/copy/backup/backup_reader.h"
#include "client/copy/backup/restore_offsets.h"
#include "client/copy/patterns.h"

namespace flotilla::copy {

Error CoordinatorBackup::Read(const std::vector<TopicKey>& topics, const std::string& previous_id) {
  if (Error error = ReadGroupOffsets(topics); !error.ok()) return error;
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(QueueStates states, source_.ExportQueues({}, topics));
  queues_ = std::move(states);
  if (Error error = previous_id.empty() ? Error() : CheckNoConsumerIsHidden(previous_id); !error.ok()) return error;
  return WriteKeys();
}

void CoordinatorBackup::Discard() {
  group_offsets_.clear();
  queues_.clear();
  manifest_.clear_keys();
}

Error CoordinatorBackup::ReadGroupOffsets(const std::vector<TopicKey>& topics) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const GroupOffsets groups, source_.ListGroupOffsets({}, topics));
  std::map<std::string, std::string> ids;
  for (const TopicKey& key : topics) ids[key.name] = key.id;
  for (const auto& [group, offsets] : groups) {
    for (const CommittedOffset& offset : offsets) {
      backup::v1::CommittedOffset& stored = group_offsets_[{.name = offset.topic, .id = ids[offset.topic]}].emplace_back();
      stored.set_group(group);
      stored.set_partition(offset.partition);
      stored.set_offset(offset.offset);
      const bool encrypts = IsEncrypted(manifest_) && !offset.metadata.empty();
      stored.set_metadata(encrypts ? EncryptEnvelope(manifest_, offset.metadata) : offset.metadata);
    }
  }
  return {};
}

// A user that has lost a grant does not see the group or queue at all. A damaged backup is reported when it is continued.
Error CoordinatorBackup::CheckNoConsumerIsHidden(const std::string& previous_id) {
  const Result<Manifest> previous = ReadManifest(store_, previous_id);
  if (!previous.ok()) return {};
  std::set<std::string> groups;
  CopiedQueueTopics topics;
  for (const backup::v1::Topic& topic : previous->topics()) {
    if (!MatchesAny(options_.topics, topic.name())) continue;
    topics[topic.name()] = {};
    for (const backup::v1::CommittedOffset& offset : topic.offsets()) groups.insert(offset.group());
  }
  for (const auto& [topic, offsets] : group_offsets_) {
    for (const backup::v1::CommittedOffset& offset : offsets) groups.erase(offset.group());
  }
  const std::string advice = " is in the previous backup; restore the grant, or leave it out with --full";
  for (const std::string& group : groups) {
    const Error error = source_.CheckMayDescribeGroup(group);
    if (error.code() == client::ErrorCode::kPermissionDenied) return error.Prefixed(std::string("group ").append(group).append(advice));
  }
  const Result<std::vector<SelectedQueue>> stored = IsEncrypted(*previous)
                                                        ? SelectQueueOutlines(*previous, topics, options_.topics)
                                                        : ReadStoredQueues(store_, *previous, {}, topics, options_.topics);
  if (!stored.ok()) return {};
  for (const SelectedQueue& queue : *stored) {
    const std::string& name = queue.state.queue();
    const Error error = std::ranges::count(queues_, name, &v1::QueueState::queue) == 0 ? source_.CheckMayDescribeQueue(name) : Error();
    if (error.code() == client::ErrorCode::kPermissionDenied) return error.Prefixed(std::string("queue ").append(name).append(advice));
  }
  return {};
}

Error CoordinatorBackup::WriteKeys() {
  if (!options_.keys) return {};
  backup::v1::Keys keys;
  size_t bytes = 0;
  Error error = source_.VisitKeys([&](const v1::KeyValue& key) {
    v1::KeyValue* stored = keys.add_keys();
    stored->set_key(key.key());
    stored->set_value(key.value());
    bytes += stored->ByteSizeLong();
    if (bytes < options_.block_bytes) return Error();
    bytes = 0;
    const Error written = files_.Append(std::exchange(keys, {}), manifest_.add_keys());
    return written.ok() ? keep_going_() : written;
  });
  if (!error.ok() || keys.keys().empty()) return error;
  return files_.Append(keys, manifest_.add_keys());
}

Error CoordinatorBackup::WriteQueues(const CopiedQueueTopics& copied) {
  for (const v1::QueueState& state : std::exchange(queues_, {})) {
    const std::optional<SelectedQueue> selected = SelectQueueState(state, copied, options_.topics);
    if (!selected) continue;
    for (const std::string& warning : selected->warnings) observer_.on_notice(warning);
    BlockRef* block = manifest_.add_queues();
    if (IsEncrypted(manifest_)) *block->mutable_queue_outline() = OutlineOfQueue(selected->state);
    if (Error error = files_.Append(selected->state, block); !error.ok()) return error;
    if (Error error = keep_going_(); !error.ok()) return error;
  }
  return {};
}

Error CoordinatorBackup::KeepPrevious(const std::string& previous_id, const std::function<bool(const backup::v1::Topic&)>& is_continued) {
  const auto warn = [this](const Error& unreadable) {
    WarnOfLostState(unreadable.message());
    return Error();
  };
  const Result<Manifest> previous = ReadManifest(store_, previous_id);
  if (!previous.ok()) return warn(previous.error());
  CopiedQueueTopics continued;
  for (const backup::v1::Topic& base : previous->topics()) {
    if (!is_continued(base)) continue;
    group_offsets_[{.name = base.name(), .id = base.topic_id()}].assign(base.offsets().begin(), base.offsets().end());
    continued[base.name()] = {};
  }
  if (IsEncrypted(*previous)) return KeepEncryptedState(*previous, continued);
  const Result<std::vector<SelectedQueue>> queues = ReadStoredQueues(store_, *previous, {}, continued, options_.topics);
  if (!queues.ok()) return warn(queues.error());
  for (const SelectedQueue& queue : *queues) {
    if (Error error = files_.Append(queue.state, manifest_.add_queues()); !error.ok()) return error;
  }
  BlockReader blocks(store_, *previous);
  for (int i = 0; options_.keys && i < previous->keys_size(); ++i) {
    backup::v1::Keys keys;
    if (Error error = blocks.Read(previous->keys(i), &keys); !error.ok()) return warn(error);
    if (Error error = files_.Append(keys, manifest_.add_keys()); !error.ok()) return error;
  }
  return {};
}

// Refers to the previous backup's blocks, which cannot be rewritten without a private key.
Error CoordinatorBackup::KeepEncryptedState(const Manifest& previous, const CopiedQueueTopics& continued) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const DataFileSizes sizes, ListDataFiles(store_));
  const auto first_file = static_cast<uint32_t>(manifest_.files_size());
  manifest_.mutable_files()->MergeFrom(previous.files());
  const auto keep = [&](BlockRef block, google::protobuf::RepeatedPtrField<BlockRef>* blocks) {
    const Error error = CheckDataFileListed(sizes, previous.files(static_cast<int>(block.file())));
    block.set_file(first_file + block.file());
    if (error.ok()) blocks->Add(std::move(block));
    else WarnOfLostState(error.message());
  };
  for (const BlockRef& block : previous.queues()) {
    const v1::QueueState& outline = block.queue_outline();
    const std::optional<SelectedQueue> selected = SelectQueueState(outline, continued, options_.topics);
    if (!selected) continue;
    const bool whole = selected->state.sources_size() == outline.sources_size() && selected->state.topics_size() == outline.topics_size();
    if (whole) keep(block, manifest_.mutable_queues());
    else WarnOfLostState("queue " + outline.queue() + " has a topic that does not continue the previous backup");
  }
  for (int i = 0; options_.keys && i < previous.keys_size(); ++i) keep(previous.keys(i), manifest_.mutable_keys());
  return {};
}

void CoordinatorBackup::WarnOfLostState(std::string_view why) const {
  observer_.on_notice("warning: not all offsets, queues and keys of the previous backup are kept: " + std::string(why));
}

}  // namespace flotilla::copy
