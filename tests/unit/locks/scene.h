// A lock store with a clock, and a log that is trimmed as far as the store allows.
#pragma once

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <map>
#include <string>

#include "server/coordinator/locks/checks.h"
#include "server/coordinator/locks/keys.h"
#include "server/coordinator/locks/locks.h"
#include "server/coordinator/locks/sessions.h"
#include "server/errors/refusal.h"

namespace flotilla::locks {

template <typename Message>
Message Parsed(const std::string& text) {
  Message message;
  CHECK(google::protobuf::TextFormat::ParseFromString(text, &message)) << text;
  return message;
}

class LockScene : public ::testing::Test {
 protected:
  static constexpr coordinator::Slack kSlack{.bytes = 4'000, .records = 100};

  void SetUp() override { Advance(store_, now_); }

  // Its id is its owner.
  void Open(const std::string& id, int ttl_ms = 60'000) {
    const auto request = Parsed<v1::OpenSessionRequest>("path: '/a' owner: '" + id + "' ttl_ms: " + std::to_string(ttl_ms));
    ASSERT_TRUE(OpenSession(store_, request, id).ok());
  }
  Status Renew(const std::string& id) {
    return KeepAlive(store_, Parsed<v1::KeepAliveRequest>("path: '/a' session: '" + id + "'")).status();
  }
  bool Lives(const std::string& id) const { return store_.rows().sessions.contains(id); }

  Result<v1::TransactResponse> Write(const std::string& text) { return Transact(store_, Parsed<v1::TransactRequest>(text)); }
  int64_t Put(const std::string& key, const std::string& value, const std::string& session = "") {
    return Write("writes {key: '" + key + "' value: '" + value + "' session: '" + session + "'}")->revision();
  }
  std::string ValueOf(const std::string& key) const {
    const v1::GetResponse read = *Get(store_, Parsed<v1::GetRequest>("key: '" + key + "'"));
    return read.has_entry() ? read.entry().value() : "none";
  }
  v1::WatchResponse WatchFrom(int64_t revision) const {
    const std::string text = "watch {prefix: '/a' start_revision: " + std::to_string(revision) + "}";
    return ReadChanges(store_, Parsed<internal::v1::ReadChangesRequest>(text)).message();
  }

  void Pass(int millis) {
    for (; millis > 0; millis -= 100) {
      now_.monotonic += std::chrono::milliseconds(100);
      Advance(store_, now_);
      DropAbsentWaiters(store_);
    }
  }
  void AppendOnce() {
    coordinator::RecordWriter out(store_.tag(), {.offset = end_});
    store_.TakeRecords(out);
    store_.RewriteOverdue(out);
    for (v1::Record& record : out.records()) log_[std::exchange(end_, end_ + 1)] = std::move(record);
    log_.erase(log_.begin(), log_.lower_bound(store_.OldestNeeded().value_or(end_)));
  }
  Store Replayed() const {
    Store store(kSlack);
    for (const auto& [at, record] : log_) EXPECT_TRUE(store.Replay(record, {.offset = at}).ok());
    return store;
  }
  void ChangeLeader() {
    if (store_.changed()) AppendOnce();
    store_ = Replayed();
    Advance(store_, now_);
  }

  Store store_{kSlack};
  Now now_{.monotonic = {}, .wall_ms = 1'800'000'000'000};
  std::map<Offset, v1::Record> log_;
  Offset end_;
};

}  // namespace flotilla::locks
