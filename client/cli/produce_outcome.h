// Counts the delivery results of `produce`, and maps failed records to their input lines.
#pragma once

#include <atomic>
#include <cstdint>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "client/cpp/producer.h"

namespace flotilla::cli {

// Identifies an input line in 8 bytes. It is attached to each record, and returned in Delivery.tags.
struct LineTag {
  size_t input = 0;
  uint64_t line = 0;

  uint64_t Pack() const { return static_cast<uint64_t>(input) << kLineBits | line; }
  static LineTag Unpack(uint64_t tag) { return {.input = tag >> kLineBits, .line = tag & ((uint64_t{1} << kLineBits) - 1)}; }

 private:
  static constexpr int kLineBits = 40;
};

// Any thread. Remembers a few failures and counts the others.
class ProduceOutcome {
 public:
  // Names of the inputs, by LineTag::input; empty for the standard input.
  explicit ProduceOutcome(std::vector<std::string> inputs) : inputs_(std::move(inputs)) {}

  void Add(const client::Delivery& delivery);
  // For a record that was never sent.
  void AddFailure(const client::Error& error, LineTag tag);

  // The broker has refused the producer itself, so every further record would fail too: no permission, or a lock that was lost.
  bool producer_refused() const { return producer_refused_; }
  uint64_t written() const;
  uint64_t failed() const;
  // All failures as one, with the code and the reason of the first. OK: there are none.
  //   a.txt: line 7: the record has 2000 bytes; the limit of the topic is 1000
  client::Error error() const;

 private:
  struct Lines {
    LineTag first;
    uint64_t count = 0;
  };
  struct Failure {
    client::Error error;
    std::vector<Lines> lines;
    uint64_t more = 0;  // records whose lines are not kept
  };
  void Remember(const client::Error& error, LineTag tag);
  std::string Text(const Failure& failure) const;

  const std::vector<std::string> inputs_;
  std::atomic<bool> producer_refused_{false};
  mutable std::mutex mutex_;
  uint64_t written_ = 0;
  uint64_t failed_ = 0;
  std::vector<Failure> failures_;
  uint64_t forgotten_ = 0;  // failed records beyond those
};

}  // namespace flotilla::cli
