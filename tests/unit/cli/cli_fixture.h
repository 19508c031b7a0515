// Runs the CLI on the test's streams, against an in-memory broker.
#pragma once

#include <gmock/gmock.h>

#include <memory>
#include <sstream>
#include <string>
#include <vector>

#include "client/cli/program.h"
#include "tests/unit/client/fake_broker.h"

namespace flotilla::cli {

class CliFixture : public ::testing::Test {
 protected:
  // Returns the exit code. The output is stored in `out` and `err`.
  int Run(std::vector<std::string> arguments, const std::string& input = "") {
    std::istringstream in(input);
    return RunOn(std::move(arguments), in);
  }
  int RunOn(std::vector<std::string> arguments, std::istream& in) {
    std::ostringstream out_stream;
    const int code = RunBetween(std::move(arguments), in, out_stream);
    out = out_stream.str();
    return code;
  }
  int RunBetween(std::vector<std::string> arguments, std::istream& in, std::ostream& to) {
    std::ostringstream err_stream;
    arguments.insert(arguments.end(), {"-b", broker.address(), "--timeout", "20s"});
    const int code = RunProgram(arguments, {.in = in,
                                            .out = to,
                                            .err = err_stream,
                                            .in_is_terminal = in_is_terminal,
                                            .interrupted = interrupted,
                                            .in_error = in_error,
                                            .out_error = out_error,
                                            .out_abandoned = out_abandoned});
    err = err_stream.str();
    return code;
  }

  const std::shared_ptr<flotilla::testing::FakeLog> log = std::make_shared<flotilla::testing::FakeLog>();
  flotilla::testing::FakeBroker broker{log};
  bool in_is_terminal = false;
  std::function<bool()> interrupted = [] { return false; };
  std::function<int()> in_error = [] { return 0; };
  std::function<int()> out_error = [] { return 0; };
  std::function<bool()> out_abandoned = [] { return false; };
  std::string out;
  std::string err;
};

}  // namespace flotilla::cli
