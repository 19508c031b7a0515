// The driver for C++. ../README.md has its commands; this one lacks send, create, pour, relay, lock and elect.
#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>
#include <google/protobuf/util/json_util.h>

#include <chrono>
#include <condition_variable>
#include <cstdio>
#include <cstdlib>
#include <deque>
#include <fstream>
#include <functional>
#include <iostream>
#include <iterator>
#include <memory>
#include <mutex>
#include <set>
#include <sstream>
#include <stdexcept>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "client/cpp/compacted_topic.h"
#include "client/cpp/consumer.h"
#include "client/cpp/group_consumer.h"
#include "client/cpp/producer.h"
#include "client/cpp/queue.h"
#include "client/cpp/topics.h"
#include "client/cpp/transaction.h"
#include "proto/methods.h"

namespace flotilla::client {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using std::chrono::steady_clock;
using Words = std::vector<std::string>;

constexpr milliseconds kPollTimeout(500);
constexpr IsolationLevel kUncommitted = IsolationLevel::kReadUncommitted;

void Check(const Error& error) {
  if (error.ok()) return;
  std::cerr << error << "\n";
  std::_Exit(1);
}

template <typename T>
T Must(Result<T> result) {
  if (!result.ok()) Check(result.error());
  return std::move(*result);
}

void Say(const std::string& line) {
  std::puts(line.c_str());
  std::fflush(stdout);
}

void Together(int count, const std::function<void(int)>& work) {
  std::vector<std::jthread> threads;
  threads.reserve(count);
  for (int task = 0; task < count; ++task) threads.emplace_back(work, task);
}

std::unique_ptr<Producer> OpenProducer(Client& client, const std::string& topic) {
  return Must(Producer::Open(client, {.topic = topic, .on_delivery = [](const Delivery& delivery) { Check(delivery.error); }}));
}

void SendHalf(Producer& producer, const std::string& name, int task, int first) {
  const std::string key = std::to_string(task);
  const std::string prefix = name + "/" + key + "/";
  for (int i = first; i < first + 10; ++i) {
    const std::string value = prefix + std::to_string(i);
    if (i % 5 == 4) {
      Must(producer.SendAndWait({.key = key, .value = value}));
    } else {
      Check(producer.Send({.key = key, .value = value}));
    }
  }
}

void Produce(Client& client, const std::string& topic) {
  const auto producer = OpenProducer(client, topic);
  for (std::string name, go_on; std::getline(std::cin, name);) {
    Together(100, [&](int task) { SendHalf(*producer, name, task, 0); });
    Say("half");
    std::getline(std::cin, go_on);
    Together(100, [&](int task) { SendHalf(*producer, name, task, 10); });
    Say("done");
  }
  Check(producer->Close());
}

// What one Next returns is handled as a whole, so a loop that is left at a certain record takes one at a time.
void Consume(Client& client, const std::string& topic, const std::string& last) {
  GroupConsumerOptions options{.group = topic, .topics = {topic}, .session = seconds(5)};
  // As in Node and Go. The time counts while a test keeps this process stopped, which can exceed the default on a slow machine.
  options.give_up_after = std::chrono::minutes(2);
  if (!last.empty()) options.records_max = 1;
  const auto consumer = Must(GroupConsumer::Open(client, options));
  while (true) {
    const FetchedMessage records = Must(consumer->Next(seconds(1)));
    for (RecordCursor cursor(records); cursor.Next();) {
      const std::string value(cursor.value().value_or(""));
      Say(value);
      if (value == last) return;
      if (value == "slow") std::this_thread::sleep_for(seconds(8));
    }
  }
}

void Bench(Client& client, const std::string& topic, seconds length, int tasks) {
  const auto producer = OpenProducer(client, topic);
  const std::string value(1024, 'x');
  const auto end = steady_clock::now() + length;
  Together(tasks, [&](int) {
    for (auto begin = steady_clock::now(); begin < end; begin = steady_clock::now()) {
      for (int i = 0; i < 99; ++i) Check(producer->Send({.value = value}));
      Must(producer->SendAndWait({.value = value}));
      Say(std::to_string((steady_clock::now() - begin) / std::chrono::microseconds(1)));
    }
  });
  Check(producer->Close());
}

// --- Producers

// The words of the next line of the input. Empty at its end.
Words ReadWords() {
  std::string line;
  std::getline(std::cin, line);
  std::istringstream words(line);
  return {std::istream_iterator<std::string>(words), {}};
}

void Write(Client& client, const std::string& topic, const std::string& codec) {
  const auto producer = Must(Producer::Open(client, {.topic = topic, .compression = codec == "any" ? Codec::kZstd : Codec::kNone}));
  std::deque<std::string> results;
  for (Words words = ReadWords(); !words.empty(); words = ReadWords()) {
    RecordView record{.value = words.at(1)};
    if (words[0] != "-") record.key = words[0];
    const auto report = [&result = results.emplace_back()](const Error& error, int32_t partition, int64_t offset) {
      result = error.ok() ? std::to_string(partition) + " " + std::to_string(offset) : std::string(error.reason());
    };
    SendOptions options{.callback = report};
    if (words.size() > 2) options.partition = std::stoi(words[2]);
    if (const Error error = producer->Send(record, options); !error.ok()) report(error, 0, 0);
  }
  Check(producer->Close());
  for (const std::string& result : results) Say(result);
}

// The outcome is printed when the client is destroyed too, so that the test's time includes that.
void Flood(const ClientOptions& options, const std::string& topic, int count, milliseconds timeout) {
  Error failed;
  {
    Client client(options);
    const auto note = [&failed](const Delivery& delivery) { failed = failed.ok() ? delivery.error : failed; };
    const auto producer = Must(Producer::Open(client, {.topic = topic, .delivery_timeout = timeout, .on_delivery = note}));
    const std::string value(100, 'x');
    Must(producer->SendAndWait({.value = value}));
    Say("ready");
    ReadWords();
    for (int i = 0; i < count; ++i) Check(producer->Send({.value = value}));
    Check(producer->Close());
  }
  Say(failed.ok() ? "written" : std::string(failed.reason()));
}

// --- Loops

void ConsumeAndRetry(Client& client, const std::string& topic, std::string fail, const std::string& last) {
  while (true) {
    try {
      const auto consumer = Must(GroupConsumer::Open(client, {.group = topic, .topics = {topic}}));
      Check(consumer->Run([&](const FetchedMessage& records) {
        for (RecordCursor cursor(records); cursor.Next();) {
          const std::string value(cursor.value().value_or(""));
          Say(value);
          if (value == fail) throw std::runtime_error("cannot handle " + value);
          if (value == last) return consumer->Stop();
        }
      }));
      return;
    } catch (const std::runtime_error&) {
      fail.clear();
    }
  }
}

// A client outlives its consumers and producers, so the other thread stops the loop, and the loop's thread closes.
void Serve(Client& client, const std::string& topic) {
  const auto producer = OpenProducer(client, topic + ".out");
  const auto consumer = Must(GroupConsumer::Open(client, {.group = topic, .topics = {topic}, .records_max = 1}));
  const std::jthread stopper([&] {
    ReadWords();
    consumer->Stop();
  });
  Check(consumer->Run([&](const FetchedMessage& records) {
    for (RecordCursor cursor(records); cursor.Next();) {
      std::this_thread::sleep_for(milliseconds(200));
      Must(producer->SendAndWait({.value = cursor.value()}));
      Say(std::string(cursor.value().value_or("")));
    }
  }));
  Check(consumer->Close());
  Check(producer->Close());
}

void Batches(Client& client, const std::string& topic, const std::string& last) {
  const auto consumer = Must(
      GroupConsumer::Open(client, {.group = topic, .topics = {topic}, .session = seconds(5), .records_max = 10, .auto_commit = false}));
  Check(consumer->Run([&](const FetchedMessage& records) {
    std::string line;
    bool has_last = false;
    for (RecordCursor cursor(records); cursor.Next();) {
      line += (line.empty() ? "" : " ") + std::string(cursor.value().value_or(""));
      has_last |= cursor.value() == last;
    }
    Say(line);
    has_last ? consumer->Stop() : Check(consumer->Commit());
  }));
}

void SayRecords(const FetchedMessage& records) {
  for (RecordCursor cursor(records); cursor.Next();) {
    Say(std::to_string(records.partition) + " " + std::to_string(cursor.offset()) + " " + std::string(cursor.value().value_or("")));
  }
}

StartAt StartOf(const std::string& word) {
  if (word.starts_with("offset:")) return StartAt::Offset(std::stoll(word.substr(word.find(':') + 1)));
  if (word.starts_with("time:")) return StartAt::Time(std::stoll(word.substr(word.find(':') + 1)));
  return word == "latest" ? StartAt::Latest() : StartAt::Earliest();
}

void ReadToEnd(Client& client, const ConsumerOptions& options) {
  const auto consumer = Must(Consumer::Open(client, options));
  for (ConsumerEvent event; event.kind != ConsumerEvent::Kind::kEnded; event = Must(consumer->Next(seconds(1)))) {
    Check(event.error);
    SayRecords(event.message);
  }
}

void Read(Client& client, const std::string& topic, const std::string& start, const std::string& partition) {
  ConsumerOptions options{.topic = topic, .start = StartOf(start), .until_end = true};
  if (!partition.empty()) options.partitions = {std::stoi(partition)};
  ReadToEnd(client, options);
}

// --- Dialogs

void Obey(const std::function<Error(const Words&)>& run) {
  for (Words words = ReadWords(); !words.empty(); words = ReadWords()) {
    const Error error = run(words);
    Say(error.ok() ? "ok" : std::string(error.reason()));
  }
}

std::function<void(const std::vector<GroupPlace>&)> SayPartitions(const std::string& event) {
  return [event](const std::vector<GroupPlace>& partitions) {
    std::string line = event;
    for (const GroupPlace& one : partitions) line += " " + std::to_string(one.partition);
    Say(line);
  };
}

void Member(Client& client, const std::string& topic, const std::string& mode, const std::string& instance) {
  GroupConsumerOptions options{.group = topic, .topics = {topic}, .instance = instance, .session = seconds(5), .records_max = 10};
  if (mode == "manual") {
    options.auto_commit = false;
    options.on_assigned = SayPartitions("assigned");
    options.on_revoked = SayPartitions("revoked");
    options.on_lost = SayPartitions("lost");
  }
  const auto consumer = Must(GroupConsumer::Open(client, options));
  Obey([&](const Words& words) {
    if (words[0] == "commit") return consumer->Commit();
    if (words[0] == "seek") return consumer->Seek(topic, std::stoi(words.at(1)), std::stoll(words.at(2)));
    if (words[0] == "pause") return consumer->Pause(topic, std::stoi(words.at(1)));
    if (words[0] == "resume") return consumer->Resume(topic, std::stoi(words.at(1)));
    const Result<FetchedMessage> records = consumer->Next(kPollTimeout);
    if (records.ok()) SayRecords(*records);
    return records.error();
  });
  Check(consumer->Close());
}

void Reader(Client& client, const std::string& topic, const std::string& start) {
  const auto consumer = Must(Consumer::Open(client, {.topic = topic, .start = StartOf(start)}));
  Obey([&](const Words& words) {
    if (words[0] == "seek") return consumer->Seek(std::stoi(words.at(1)), std::stoll(words.at(2)));
    if (words[0] == "pause") return consumer->Pause(std::stoi(words.at(1)));
    if (words[0] == "resume") return consumer->Resume(std::stoi(words.at(1)));
    Result<ConsumerEvent> event = consumer->Next(kPollTimeout);
    while (event.ok() && event->kind == ConsumerEvent::Kind::kCaughtUp) event = consumer->Next(kPollTimeout);
    if (!event.ok()) return event.error();
    SayRecords(event->message);
    return event->error;
  });
}

KeyCondition ConditionAt(const Words& words, size_t at) {
  if (at >= words.size()) return {};
  return words[at] == "absent" ? KeyCondition::Absent() : KeyCondition::Offset(std::stoll(words[at]));
}

bool SayKeyAndValue(const KeyedRecord& record) {
  Say(record.key + " " + record.value);
  return true;
}

void Keys(Client& client, const std::string& topic) {
  Say(Must(CreateTopic(client, {.name = topic, .partitions = 3, .compacted = true})) ? "created" : "exists");
  CompactedTopic keys(client, topic);
  Obey([&](const Words& words) {
    const std::string& key = words.at(1);
    if (words[0] == "scan") return keys.Scan(key, SayKeyAndValue);
    if (words[0] == "get") {
      const Result<std::optional<KeyedRecord>> found = keys.Get(key);
      if (found.ok() && *found) Say(std::to_string((*found)->offset) + " " + (*found)->value);
      return found.error();
    }
    const auto written = words[0] == "put" ? keys.Put(key, words.at(2), ConditionAt(words, 3)) : keys.Delete(key, ConditionAt(words, 2));
    if (written.ok()) Say(std::to_string(written->offset));
    return written.error();
  });
}

// --- Transactions

Error BodyFailed() { return Error(ErrorCode::kAborted, "failed", Retry::kNever, "the body has failed"); }

void SayOutcomeOfBody(const Error& error) { Say(error.ok() ? "written" : std::string(error.reason())); }

void CopyExactlyOnce(Client& client, const std::string& topic, const std::string& failing) {
  const ProcessOptions options{.group = topic, .topics = {topic}, .session = seconds(5), .records_max = 10};
  SayOutcomeOfBody(Process(client, options, [&](Batch batch, Transaction& transaction) {
    for (const ConsumedRecord& record : batch) {
      const std::string value(record.value.value_or(""));
      transaction.Send(topic + ".out", {.value = value});
      Say(value);
      if (value == "wait") ReadWords();
      if (value == failing) return BodyFailed();
    }
    return Error();
  }));
}

void WriteAtomically(Client& client, const std::string& topic) {
  for (Words words = ReadWords(); !words.empty(); words = ReadWords()) {
    const auto send = [&](Transaction& transaction) {
      for (size_t i = 1; i < words.size(); ++i) {
        if (words[i] == "fail") return BodyFailed();
        const std::string value(std::stoul(words[i]), '\0');
        transaction.Send(topic, {.key = "key", .value = value});
        transaction.Send(topic + ".out", {.value = value}, 1);
      }
      return Error();
    };
    SayOutcomeOfBody(Transact(client, send, {.transactional_id = words[0] == "-" ? "" : words[0]}));
  }
}

void ReadStale(Client& client, const std::string& topic, const std::string& key) {
  const auto say = [](const KeyedRecord& record) {
    Say(std::to_string(record.partition) + " " + std::to_string(record.offset) + " " + record.value);
    return true;
  };
  CompactedTopic keys(client, topic);
  if (const std::optional<KeyedRecord> found = Must(keys.Get(key, {.stale_ok = true}))) say(*found);
  Check(keys.Scan(key, say, {.stale_ok = true}));
}

// --- Queues

// The names of the `go` lines so far.
class GoLines {
 public:
  void Add(const std::string& name) {
    const std::lock_guard lock(mutex_);
    names_.insert(name);
    added_.notify_all();
  }
  void Await(const std::string& name) {
    std::unique_lock lock(mutex_);
    added_.wait(lock, [&] { return names_.contains(name); });
  }

 private:
  std::mutex mutex_;
  std::condition_variable added_;
  std::set<std::string> names_;
};

JobOutcome RunSteps(const Job& job, Transaction& transaction, GoLines& go) {
  const std::string value(job.value.value_or(""));
  Say(value + " " + std::to_string(job.delivery));
  std::istringstream steps(value);
  std::string name;
  std::getline(steps, name, ':');
  for (std::string step; std::getline(steps, step, ':');) {
    if (step == "hold") go.Await(name);
    if (step == "send") transaction.Send(std::string(job.topic) + ".out", {.value = name});
    if (step == "misname") transaction.Send("a b", {.value = name});
    if (step == "fail") throw std::runtime_error("out of paper");
    if (step == "reject") return JobOutcome::Reject("no such address");
    if (step == "later") return JobOutcome::Retry("not yet", std::chrono::hours(1));
  }
  return JobOutcome::Done();
}

void WorkOnQueue(Client& client, const std::string& topic, int parallel, milliseconds lease, const std::string& order) {
  std::stop_source stop;
  GoLines go;
  const std::jthread input([&] {
    for (Words words = ReadWords(); !words.empty(); words = ReadWords()) {
      if (words[0] == "go") go.Add(words.at(1));
      else stop.request_stop();
    }
    stop.request_stop();
  });
  const QueueSettings settings{
      .order = order == "key" ? QueueOrder::kKey : QueueOrder::kUnspecified, .deliveries_max = 3, .retry_delay = milliseconds(50)};
  const WorkerOptions options{
      .queue = topic, .topics = {topic}, .parallel = parallel, .lease = lease, .settings = settings, .stop = stop.get_token()};
  const Error error =
      ProcessJobs(client, options, [&go](const Job& job, Transaction& transaction) { return RunSteps(job, transaction, go); });
  Say(error.ok() ? "stopped" : std::string(error.reason()));
}

void SendDelayed(Client& client, const std::string& topic, const std::string& value, milliseconds delay) {
  const auto producer = Must(Producer::Open(client, {.topic = topic}));
  SayOutcomeOfBody(producer->SendAndWait({.value = value, .headers = NotBefore::After(delay).headers()}).error());
}

void CallMethods(Client& client) {
  const auto new_message = [](const google::protobuf::Descriptor* type) {
    return std::unique_ptr<google::protobuf::Message>(google::protobuf::MessageFactory::generated_factory()->GetPrototype(type)->New());
  };
  for (std::string line; std::getline(std::cin, line);) {
    const ApiMethod& method = *FindApiMethod(line.substr(0, line.find(' ')));
    const auto request = new_message(method.input_type());
    if (!google::protobuf::util::JsonStringToMessage(line.substr(line.find('{')), request.get()).ok()) throw std::invalid_argument(line);
    SayOutcomeOfBody(client.Call(*request, new_message(method.output_type()).get()));
  }
}

std::string Variable(const char* name) {
  const char* value = std::getenv(name);
  return value == nullptr ? "" : value;
}

Result<std::string> ReadToken(const std::string& path) {
  std::string token;
  if (std::ifstream(path) >> token) return token;
  return Error(ErrorCode::kUnauthenticated, "UNAUTHENTICATED", Retry::kNever, "no token in " + path);
}

ClientOptions OptionsOf(const std::string& addresses) {
  ClientOptions options;
  options.brokers = {addresses};
  options.tls.ca_file = Variable("FLOTILLA_CA");
  options.tls.cert_file = Variable("FLOTILLA_CERT");
  options.tls.key_file = Variable("FLOTILLA_KEY");
  options.api_key = Variable("DRIVER_API_KEY");
  options.token_file = Variable("DRIVER_TOKEN_FILE");
  options.rack = Variable("DRIVER_RACK");
  if (const std::string path = Variable("DRIVER_TOKEN_CALLBACK"); !path.empty()) {
    options.token_callback = [path] { return ReadToken(path); };
  }
  return options;
}

int Run(Words words) {
  if (words.size() < 3) return 2;
  words.resize(6);
  const std::string& command = words[0];
  const std::string& topic = words[2];
  const ClientOptions options = OptionsOf(words[1]);
  Client client(options);
  if (command == "produce") Produce(client, topic);
  else if (command == "consume") Consume(client, topic, words[3]);
  else if (command == "bench") Bench(client, topic, seconds(std::stoi(words[3])), std::stoi(words[4]));
  else if (command == "write") Write(client, topic, words[3]);
  else if (command == "flood") Flood(options, topic, std::stoi(words[3]), milliseconds(std::stoi(words[4])));
  else if (command == "retry") ConsumeAndRetry(client, topic, words[3], words[4]);
  else if (command == "serve") Serve(client, topic);
  else if (command == "batches") Batches(client, topic, words[3]);
  else if (command == "read") Read(client, topic, words[3], words[4]);
  else if (command == "member") Member(client, topic, words[3], words[4]);
  else if (command == "reader") Reader(client, topic, words[3]);
  else if (command == "keys") Keys(client, topic);
  else if (command == "process") CopyExactlyOnce(client, topic, words[3]);
  else if (command == "transact") WriteAtomically(client, topic);
  else if (command == "uncommitted") ReadToEnd(client, {.topic = topic, .until_end = true, .isolation_level = kUncommitted});
  else if (command == "stale") ReadStale(client, topic, words[3]);
  else if (command == "work") WorkOnQueue(client, topic, std::stoi(words[3]), milliseconds(std::stoi(words[4])), words[5]);
  else if (command == "delay") SendDelayed(client, topic, words[3], milliseconds(std::stoi(words[4])));
  else if (command == "call") CallMethods(client);
  else return 2;
  return 0;
}

}  // namespace
}  // namespace flotilla::client

int main(int argc, char** argv) try { return flotilla::client::Run({argv + 1, argv + argc}); } catch (const std::exception& error) {
  std::cerr << error.what() << '\n';
  return 1;
}
