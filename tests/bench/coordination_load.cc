// The load of coordination_bench.py: the same calls, by the same code, to three nodes of Flotilla or of etcd. Prints one JSON object.
//
//   coordination_load flotilla|etcd SECONDS WATCHES ADDRESS...
#include <absl/synchronization/mutex.h>
#include <glog/logging.h>
#include <google/protobuf/unknown_field_set.h>

#include <algorithm>
#include <atomic>
#include <exception>
#include <iostream>
#include <string>
#include <thread>
#include <variant>
#include <vector>

#include "client/cpp/connection.h"

namespace flotilla {
namespace {

using client::Connection;
using Connections = std::vector<std::unique_ptr<Connection>>;

constexpr size_t kCallers = 60;
constexpr size_t kKeys = 1'000;
constexpr size_t kValueBytes = 256;
constexpr size_t kWatchesPerConnection = 100;
constexpr size_t kWatchedChanges = 5;
constexpr Duration kCallTimeout = std::chrono::seconds(30);
constexpr char kWatchedKey[] = "/bench/watched";

// A message with the fields 1, 2, ...: no generated code of etcd's is needed for these few.
std::string Message(const std::vector<std::variant<std::string, uint64_t>>& fields) {
  google::protobuf::UnknownFieldSet set;
  for (const auto& field : fields) {
    if (const auto* number = std::get_if<uint64_t>(&field)) set.AddVarint(set.field_count() + 1, *number);
    else set.AddLengthDelimited(set.field_count() + 1, std::get<std::string>(field));
  }
  std::string bytes;
  set.SerializeToString(&bytes);
  return bytes;
}

struct Call {
  std::string method;
  std::string request;
};

std::string Make(const Call& call, Connection& connection) {
  client::Result<std::string> answer = connection.Call(call.method, call.request, kCallTimeout);
  CHECK(answer.ok()) << call.method << ": " << answer.error();
  return *answer;
}

// What differs between the two. Both have the key as field 1 and the value as field 2.
struct Dialect {
  std::string put;
  std::string get;
  Call lock;
  Call unlock;
  Call watch;
};

Dialect OfFlotilla(Connection& connection) {
  const std::string service = "/flotilla.v1.CoordinationService/";
  google::protobuf::UnknownFieldSet opened;
  CHECK(opened.ParseFromString(Make({service + "OpenSession", Message({"/bench", 60'000U})}, connection)));
  const std::string claim = Message({"/bench/lock", opened.field(0).length_delimited()});
  return {service + "Put",
          service + "Get",
          {service + "Lock", claim},
          {service + "Unlock", claim},
          {service + "Watch", Message({kWatchedKey})}};
}

Dialect OfEtcd(Connection& connection) {
  Make({"/etcdserverpb.Lease/LeaseGrant", Message({60U, 7U})}, connection);
  return {"/etcdserverpb.KV/Put",
          "/etcdserverpb.KV/Range",
          {"/v3lockpb.Lock/Lock", Message({"/bench/lock", 7U})},
          {"/v3lockpb.Lock/Unlock", Message({"/bench/lock/7"})},
          {"/etcdserverpb.Watch/Watch", Message({Message({kWatchedKey})})}};
}

Connections Connect(const std::vector<std::string>& addresses, size_t count) {
  Connections connections(count);
  for (size_t i = 0; i < count; ++i) {
    connections[i] =
        std::make_unique<Connection>(addresses[i % addresses.size()], client::ConnectionOptions{.connect_timeout = kCallTimeout});
  }
  return connections;
}

MonotonicTime Now() { return SystemClock().Now(); }
double MillisSince(MonotonicTime begin) { return std::chrono::duration<double, std::milli>(Now() - begin).count(); }

double Percentile(std::vector<double> values, size_t percent) {
  std::sort(values.begin(), values.end());
  return values.at(values.size() * percent / 100);
}

// Each caller has one call in flight. Both systems treat an empty `value` as an absent field.
double CallsPerSecond(const Connections& nodes, const std::string& method, const std::string& value, Duration length) {
  const MonotonicTime begin = Now();
  std::atomic<size_t> calls = 0;
  const auto keep_calling = [&](Connection* node) {
    while (Now() < begin + length) {
      const std::string key = "/bench/key-" + std::to_string(calls++ % kKeys);
      Make({method, value.empty() ? Message({key}) : Message({key, value})}, *node);
    }
  };
  std::vector<std::thread> callers(kCallers);
  for (size_t i = 0; i < kCallers; ++i) callers[i] = std::thread(keep_calling, nodes[i % nodes.size()].get());
  for (std::thread& caller : callers) caller.join();
  return static_cast<double>(calls) * 1e3 / MillisSince(begin);
}

void MeasureLocks(const Connections& nodes, const Dialect& dialect, Duration length) {
  std::vector<double> locks;
  std::vector<double> unlocks;
  const auto time = [&](const Call& call, std::vector<double>& times) {
    const MonotonicTime begin = Now();
    Make(call, *nodes[times.size() % nodes.size()]);
    times.push_back(MillisSince(begin));
  };
  for (const MonotonicTime end = Now() + length; Now() < end;) {
    time(dialect.lock, locks);
    time(dialect.unlock, unlocks);
  }
  std::cout << R"("lock p50, ms": )" << Percentile(locks, 50) << R"(, "lock p99, ms": )" << Percentile(locks, 99)
            << R"(, "unlock p50, ms": )" << Percentile(unlocks, 50) << R"(, "unlock p99, ms": )" << Percentile(unlocks, 99);
}

// Counts its first message, and those that bring a change.
struct Watcher final : client::StreamEvents {
  explicit Watcher(std::atomic<size_t>& counter) : heard(counter) {}
  void OnMessage(Bytes message) override {
    if (!std::exchange(greeted, true) || message.view().find(kWatchedKey) != std::string_view::npos) ++heard;
    stream->Read();
  }
  void OnEnd(const client::Error& error) override { CHECK(error.code() == client::ErrorCode::kCancelled) << error; }

  std::atomic<size_t>& heard;
  client::Stream* stream = nullptr;  // lives until OnEnd
  bool greeted = false;
};

void MeasureWatches(const std::vector<std::string>& addresses, const Dialect& dialect, size_t watches) {
  std::atomic<size_t> heard = 0;
  const auto await = [&heard](size_t count) {
    for (const MonotonicTime end = Now() + kCallTimeout; heard < count; std::this_thread::sleep_for(std::chrono::milliseconds(1))) {
      CHECK(Now() < end) << heard << " of " << count << " messages came";
    }
  };
  const Connections connections = Connect(addresses, 1 + watches / kWatchesPerConnection);
  const MonotonicTime opening = Now();
  for (size_t i = 0; i < watches; ++i) {
    await(i - std::min(i, kWatchesPerConnection));
    const auto watcher = std::make_shared<Watcher>(heard);
    const auto stream = connections[i / kWatchesPerConnection]->Open(dialect.watch.method, {}, watcher);
    watcher->stream = stream.get();
    stream->Write({Bytes(dialect.watch.request)}, false);
  }
  await(watches);
  std::cout << R"(, "opening all watches, ms": )" << MillisSince(opening);
  std::vector<double> times;
  for (size_t change = 1; change <= kWatchedChanges; ++change) {
    const MonotonicTime begin = Now();
    Make({dialect.put, Message({kWatchedKey, std::string(kValueBytes, 'x')})}, *connections.back());
    await(watches * (change + 1));
    times.push_back(MillisSince(begin));
  }
  std::cout << R"(, "a change to all watches, ms": )" << Percentile(times, 50);
}

void Measure(const std::vector<std::string>& arguments) {
  CHECK_GE(arguments.size(), 4U) << "usage: coordination_load flotilla|etcd SECONDS WATCHES ADDRESS...";
  const Duration length = std::chrono::seconds(std::stoi(arguments[1]));
  const std::vector<std::string> addresses(arguments.begin() + 3, arguments.end());
  const Connections nodes = Connect(addresses, addresses.size());
  const Dialect dialect = arguments[0] == "etcd" ? OfEtcd(*nodes.front()) : OfFlotilla(*nodes.front());
  std::cout << "{";
  MeasureLocks(nodes, dialect, length);
  std::cout << R"(, "puts/s": )" << CallsPerSecond(nodes, dialect.put, std::string(kValueBytes, 'x'), length);
  std::cout << R"(, "gets/s": )" << CallsPerSecond(nodes, dialect.get, "", length);
  MeasureWatches(addresses, dialect, std::stoul(arguments[2]));
  std::cout << "}\n";
}

}  // namespace
}  // namespace flotilla

int main(int argc, char** argv) try {
  // Debian's Abseil looks for deadlocks whenever gRPC takes a lock.
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
  flotilla::Measure({argv + 1, argv + argc});
  return 0;
} catch (const std::exception& error) {
  std::cerr << error.what() << '\n';
  return 1;
}
