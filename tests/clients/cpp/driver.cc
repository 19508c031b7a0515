// The driver for C++. ../README.md has its commands; this one knows produce, consume and bench.
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <iostream>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "client/cpp/group_consumer.h"
#include "client/cpp/producer.h"

namespace flotilla::client {
namespace {

using std::chrono::seconds;
using std::chrono::steady_clock;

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

int Run(const std::vector<std::string>& words) {
  if (words.size() < 3) return 2;
  ClientOptions options;
  options.brokers = {words[1]};
  Client client(options);
  if (words[0] == "produce") {
    Produce(client, words[2]);
  } else if (words[0] == "consume") {
    Consume(client, words[2], words.size() > 3 ? words[3] : "");
  } else if (words[0] == "bench" && words.size() == 5) {
    Bench(client, words[2], seconds(std::stoi(words[3])), std::stoi(words[4]));
  } else {
    return 2;
  }
  return 0;
}

}  // namespace
}  // namespace flotilla::client

int main(int argc, char** argv) { return flotilla::client::Run({argv + 1, argv + argc}); }
