// Write errors, closed pipes, and interrupts while the input is idle.
#include <fcntl.h>
#include <unistd.h>

#include <atomic>
#include <csignal>
#include <thread>

#include "client/cli/exit_codes.h"
#include "client/cli/files.h"
#include "tests/unit/cli/cli_fixture.h"

namespace flotilla::cli {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;

class Pipe {
 public:
  Pipe() { EXPECT_EQ(pipe2(ends_, O_CLOEXEC), 0); }
  ~Pipe() {
    CloseReader();
    CloseWriter();
  }
  int reader() const { return ends_[0]; }
  int writer() const { return ends_[1]; }
  void CloseReader() { Close(&ends_[0]); }
  void CloseWriter() { Close(&ends_[1]); }
  void Write(const std::string& text) const { EXPECT_EQ(write(writer(), text.data(), text.size()), static_cast<ssize_t>(text.size())); }

 private:
  static void Close(int* end) {
    if (*end >= 0) close(*end);
    *end = -1;
  }
  int ends_[2] = {-1, -1};
};

class StreamsTest : public CliFixture {
 protected:
  StreamsTest() {
    std::signal(SIGPIPE, SIG_IGN);  // as main does
    log->CreateTopic("logs", 1);
  }
  // The exit code when the output goes to the descriptor.
  int RunInto(int descriptor, std::vector<std::string> arguments) {
    OutputFile file(descriptor);
    std::ostream to(&file);
    out_error = [&file] { return file.error(); };
    out_abandoned = [&file] { return file.abandoned(); };
    std::istringstream nothing;
    return RunBetween(std::move(arguments), nothing, to);
  }
};

TEST_F(StreamsTest, AWriteErrorFailsTheCommand) {
  EXPECT_EQ(Run({"produce", "logs"}, "a\nb\n"), kExitOk) << err;
  const int full = open("/dev/full", O_WRONLY | O_CLOEXEC);
  ASSERT_GE(full, 0);
  const std::vector<std::vector<std::string>> commands = {{"consume", "logs", "--until-end"},
                                                          {"consume", "logs", "-n", "1", "--json"},
                                                          {"topic", "list"},
                                                          {"topic", "list", "-o", "json"},
                                                          {"cluster", "health"},
                                                          {"perf", "consume", "logs"},
                                                          {"call", "ClusterService/GetServerInfo"},
                                                          {"completion", "bash"},
                                                          {"version"},
                                                          {"--version"},
                                                          {"topic", "--help"}};
  for (const auto& command : commands) {
    EXPECT_EQ(RunInto(full, command), kExitFailed) << command.front();
    EXPECT_THAT(err, HasSubstr("cannot write the output: No space left on device")) << command.front();
    EXPECT_THAT(err, Not(HasSubstr("consumed"))) << "what is not there was not consumed";
  }
  close(full);
}

TEST_F(StreamsTest, AClosedPipeEndsAnIdleConsumer) {
  Pipe pipe;
  std::thread reader([&pipe] {
    std::this_thread::sleep_for(std::chrono::milliseconds(200));  // the consumer waits for records by now, or soon
    pipe.CloseReader();
  });
  EXPECT_EQ(RunInto(pipe.writer(), {"consume", "logs"}), kExitNoReader);
  reader.join();
  EXPECT_THAT(err, IsEmpty());
}

TEST_F(StreamsTest, AClosedPipeEndsEveryWatch) {
  v1::GetNodeResponse stuck;
  stuck.mutable_node()->set_mode(v1::NODE_MODE_DRAINING);
  stuck.mutable_evacuation()->set_leaders_left(1);
  broker.Script("GetNode", stuck);
  broker.Script("DrainNode", v1::DrainNodeResponse());
  Pipe pipe;
  pipe.CloseReader();
  for (const std::vector<std::string>& command : std::vector<std::vector<std::string>>{{"cluster", "health", "--watch"},
                                                                                       {"node", "drain", "3", "--watch"},
                                                                                       {"perf", "consume", "logs", "--follow"},
                                                                                       {"perf", "produce", "logs", "--rate", "10"}}) {
    EXPECT_EQ(RunInto(pipe.writer(), command), kExitNoReader) << command.front() << err;
  }
}

TEST_F(StreamsTest, AClosedPipeDoesNotCancelAChange) {
  Pipe pipe;
  pipe.CloseReader();
  EXPECT_EQ(RunInto(pipe.writer(), {"topic", "create", "more"}), kExitNoReader);
  EXPECT_EQ(log->PartitionCount("more"), 3);
}

// Runs the program with a pipe as input, and interrupts it once `settled` says so.
class InterruptTest : public StreamsTest {
 protected:
  int RunInterrupted(const std::vector<std::string>& arguments, const Pipe& pipe, const std::function<bool()>& settled) {
    std::atomic<bool> asked{false};
    interrupted = [&asked] { return asked.load(); };
    InputFile file(pipe.reader(), interrupted);
    std::istream in(&file);
    std::thread user([&] {
      while (!settled()) std::this_thread::sleep_for(std::chrono::milliseconds(1));
      asked = true;
    });
    const int code = RunOn(arguments, in);
    user.join();
    return code;
  }
};

TEST_F(InterruptTest, ProduceSendsTheLinesTypedSoFar) {
  Pipe pipe;  // stays open: nothing says that the input ended
  pipe.Write("a\nb\nhalf a li");
  EXPECT_EQ(RunInterrupted({"produce", "logs"}, pipe, [this] { return log->Values("logs", 0).size() == 2; }), kExitInterrupted);
  EXPECT_THAT(log->Values("logs", 0), ElementsAre("a", "b"));
  EXPECT_THAT(err, HasSubstr("line 3 was not finished"));
  EXPECT_THAT(err, HasSubstr("produced 2 records"));
}

TEST_F(InterruptTest, UnreadInputIsProducedAfterAnInterrupt) {
  Pipe pipe;
  pipe.Write("a\nb\n");
  EXPECT_EQ(RunInterrupted({"produce", "logs"}, pipe, [] { return true; }), kExitInterrupted);
  EXPECT_THAT(log->Values("logs", 0), ElementsAre("a", "b"));
}

TEST_F(InterruptTest, AnInterruptCancelsAConfirmationPrompt) {
  Pipe pipe;
  in_is_terminal = true;
  EXPECT_EQ(RunInterrupted({"topic", "delete", "logs"}, pipe, [] { return true; }), kExitInterrupted);
  EXPECT_EQ(log->PartitionCount("logs"), 1);
}

TEST_F(InterruptTest, HalfARequestIsNotSent) {
  Pipe pipe;
  pipe.Write(R"({"topic":{"name":"half"}})");
  EXPECT_EQ(RunInterrupted({"call", "AdminService/CreateTopic", "-d", "@-"}, pipe, [] { return true; }), kExitInterrupted);
  EXPECT_EQ(log->PartitionCount("half"), -1);
}

}  // namespace
}  // namespace flotilla::cli
