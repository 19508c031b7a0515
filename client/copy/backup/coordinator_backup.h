// What a backup has of the coordinators' state: committed offsets, queues and keys.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "client/copy/backup/backup_writer.h"
#include "client/copy/backup/create.h"
#include "client/copy/queue_state.h"

namespace flotilla::copy {

class CoordinatorBackup {
 public:
  // `files` writes the blocks of `manifest`. `keep_going` is called after each block, and its error ends the backup.
  CoordinatorBackup(Source& source, ObjectStore& store, const CreateBackupOptions& options, const BackupObserver& observer,
                    Manifest& manifest, DataFileWriter& files, std::function<Error()> keep_going)
      : source_(source),
        store_(store),
        options_(options),
        observer_(observer),
        manifest_(manifest),
        files_(files),
        keep_going_(std::move(keep_going)) {}

  // Reads the offsets and queues of `topics`, and writes the keys. Fails at a group or queue of the backup `previous_id`, if that is not
  // empty, which the user may no longer see.
  Error Read(const std::vector<TopicKey>& topics, const std::string& previous_id);
  // Forgets what a failed Read has left.
  void Discard();
  Error WriteQueues(const CopiedQueueTopics& copied);
  // After Discard: takes the state from the previous backup, for the topics whose offsets still mean the same records.
  Error KeepPrevious(const std::string& previous_id, const std::function<bool(const backup::v1::Topic&)>& is_continued);
  void WarnOfLostState(std::string_view why) const;

  const std::vector<backup::v1::CommittedOffset>& OffsetsOf(const TopicKey& topic) { return group_offsets_[topic]; }

 private:
  Error ReadGroupOffsets(const std::vector<TopicKey>& topics);
  Error CheckNoConsumerIsHidden(const std::string& previous_id);
  Error WriteKeys();
  Error KeepEncryptedState(const Manifest& previous, const CopiedQueueTopics& continued);

  Source& source_;
  ObjectStore& store_;
  const CreateBackupOptions& options_;
  const BackupObserver& observer_;
  Manifest& manifest_;
  DataFileWriter& files_;
  std::function<Error()> keep_going_;
  std::map<TopicKey, std::vector<backup::v1::CommittedOffset>> group_offsets_;
  QueueStates queues_;
};

}  // namespace flotilla::copy
