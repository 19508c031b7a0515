// Accounts for every offset of a copy. Summaries, JSON output and exit codes come from it. Pure.
//
//   account.Declare("orders", 0, {.first = 0, .end = 500});    // what the source says it has
//   account.Deliver("orders", 0, {.first = 0, .end = 300});    // its records, and the gaps of compaction and aborted transactions
//   account.AddHole("orders", hole);                           // 300 to 399 are damaged
//   account.Holes();                                           // that hole, and 400 to 499 as MISSING
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "flotilla/v1/metadata.pb.h"

namespace flotilla::copy {

struct TopicHole {
  std::string topic;
  v1::CopyHole hole;
  std::string place = {};  // the file or folder, if it is known
};

class Account {
 public:
  struct Range {
    int64_t first = 0;
    int64_t end = 0;
  };

  void Declare(const std::string& topic, int32_t partition, Range range);
  void Deliver(const std::string& topic, int32_t partition, Range range);
  // Also for the holes that the source has itself.
  void AddHole(const std::string& topic, const v1::CopyHole& hole, std::string place = {});
  // Something is lost, and no range of offsets names it.
  void AddLoss(std::string text) { losses_.push_back(std::move(text)); }

  // The added holes, and a MISSING one for each declared range that is neither delivered nor in a hole.
  std::vector<TopicHole> Holes() const;
  // For people: why the copy is incomplete. Empty: it is complete, but for holes that are no loss (holes.h).
  std::vector<std::string> Losses() const;

 private:
  struct Partition {
    std::vector<Range> declared;
    std::vector<Range> covered;
  };

  std::map<std::pair<std::string, int32_t>, Partition> partitions_;
  std::vector<TopicHole> holes_;
  std::vector<std::string> losses_;
};

}  // namespace flotilla::copy
