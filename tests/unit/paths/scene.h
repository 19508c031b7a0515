// A coordinator with a log that is cut as far as it allows, and a clock.
#pragma once

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <map>
#include <string>

#include "server/errors/refusal.h"
#include "server/paths/checks.h"
#include "server/paths/keys.h"
#include "server/paths/locks.h"
#include "server/paths/sessions.h"

namespace flotilla::paths {

template <typename Message>
Message Parsed(const std::string& text) {
  Message message;
  CHECK(google::protobuf::TextFormat::ParseFromString(text, &message)) << text;
  return message;
}

class PathScene : public ::testing::Test {
 protected:
  static constexpr Slack kSlack{.bytes = 4'000, .records = 100};

  void SetUp() override { Advance(table_, now_); }

  // Its id is its owner.
  void Open(const std::string& id, int ttl_ms = 60'000) {
    const auto request = Parsed<v1::OpenSessionRequest>("path: '/a' owner: '" + id + "' ttl_ms: " + std::to_string(ttl_ms));
    ASSERT_TRUE(OpenSession(table_, request, id).ok());
  }
  Status Renew(const std::string& id) {
    return KeepAlive(table_, Parsed<v1::KeepAliveRequest>("path: '/a' session: '" + id + "'")).status();
  }
  bool Lives(const std::string& id) const { return table_.rows().sessions.contains(id); }

  Result<v1::TransactResponse> Write(const std::string& text) { return Transact(table_, Parsed<v1::TransactRequest>(text)); }
  int64_t Put(const std::string& key, const std::string& value, const std::string& session = "") {
    return Write("writes {key: '" + key + "' value: '" + value + "' session: '" + session + "'}")->revision();
  }
  std::string ValueOf(const std::string& key) const {
    const v1::GetResponse read = *Get(table_, Parsed<v1::GetRequest>("key: '" + key + "'"));
    return read.has_entry() ? read.entry().value() : "none";
  }
  v1::WatchResponse WatchFrom(int64_t revision) const {
    const std::string text = "watch {prefix: '/a' start_revision: " + std::to_string(revision) + "}";
    return ReadChanges(table_, Parsed<internal::v1::ReadChangesRequest>(text)).message();
  }

  void Pass(int millis) {
    for (; millis > 0; millis -= 100) {
      now_.monotonic += std::chrono::milliseconds(100);
      Advance(table_, now_);
      DropAbsentWaiters(table_);
    }
  }
  void AppendOnce(size_t bytes_max = 1'000) {
    for (std::string& record : table_.TakeRecords(end_, bytes_max)) log_[std::exchange(end_, end_ + 1)] = std::move(record);
    log_.erase(log_.begin(), log_.lower_bound(table_.log().needed_from().value_or(end_)));
  }
  Table Replayed() const {
    Table table(kSlack);
    for (const auto& [at, record] : log_) EXPECT_TRUE(table.Replay(record, at).ok());
    return table;
  }
  void ChangeLeader() {
    while (table_.changed()) AppendOnce();
    table_ = Replayed();
    Advance(table_, now_);
  }

  Table table_{kSlack};
  Now now_{.monotonic = {}, .wall_ms = 1'800'000'000'000};
  std::map<Offset, std::string> log_;
  Offset end_;
};

}  // namespace flotilla::paths
