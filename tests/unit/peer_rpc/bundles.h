// Raft messages for TestNodes to send, and the wait for their channels to connect.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <string>
#include <thread>

#include "tests/support/entry_maker.h"
#include "tests/unit/peer_rpc/scene.h"

namespace flotilla::rpc {

inline raft::PeerMessage Bundle(NodeId from, NodeId to) { return {.from = from, .to = to}; }

// A small message that carries a number.
inline raft::PeerMessage Numbered(NodeId from, NodeId to, uint64_t number) {
  raft::PeerMessage bundle = Bundle(from, to);
  bundle.heartbeat.emplace().sequence = number;
  return bundle;
}
inline uint64_t NumberOf(const raft::PeerMessage& bundle) { return bundle.heartbeat ? bundle.heartbeat->sequence : 0; }

inline raft::PeerMessage Append(NodeId from, NodeId to, const std::string& payload) {
  storage::EntryMaker make(GroupId{7});
  raft::AppendRequest append;
  append.entries.push_back(make.Data(payload));
  raft::PeerMessage bundle = Bundle(from, to);
  bundle.messages.push_back({.group = GroupId{7}, .from = {from, 1}, .to = {to, 1}, .term = Term{1}, .body = append});
  return bundle;
}

// Bundles that carry entries, not the marks of Connected.
inline size_t Entries(const TestNode& node) {
  return static_cast<size_t>(
      std::count_if(node.received.begin(), node.received.end(), [](const raft::PeerMessage& bundle) { return !bundle.messages.empty(); }));
}

// Messages are lost until a connection is there: sends one again and again until it arrives.
inline bool Connected(TestNode& from, TestNode& to, raft::Channel channel) {
  for (int attempt = 0; attempt < 500; ++attempt) {
    const uint64_t mark = 1'000'000 + static_cast<uint64_t>(channel);
    from.Send(channel, Numbered(from.id(), to.id(), mark));
    bool arrived = false;
    to.Note([&] {
      for (const auto& bundle : to.received) arrived |= NumberOf(bundle) == mark;
    });
    if (arrived) return true;
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
  }
  return false;
}
inline bool AllConnected(TestNode& from, TestNode& to) {
  return Connected(from, to, raft::Channel::kControl) && Connected(from, to, raft::Channel::kData) &&
         Connected(from, to, raft::Channel::kSnapshot);
}

}  // namespace flotilla::rpc
