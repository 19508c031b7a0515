// Declares commands and options. A thin layer over CLI11, whose header is too expensive to compile in every command's file.
//
//   const Command list = topic.AddCommand("list", "List topics");
//   list.AddOption("--prefix", options->prefix, "Only names with this prefix; default: all topics");
//   list.OnParsed([&session, options] { session.action = ...; });
//
// Command and Option are handles: they are copied freely, and are valid as long as the root CLI::App. So must the bound variables be.
#pragma once

#include <functional>
#include <string>
#include <vector>

namespace CLI {
class App;
class Option;
}  // namespace CLI

namespace flotilla::cli {

// Each setter returns the same handle, for chaining.
class Option {
 public:
  explicit Option(CLI::Option* option) : option_(option) {}

  Option Required() const;
  // What help shows for the value: FILE. It also selects the rule in option_rules.h.
  Option ValueName(const std::string& name) const;
  Option Environment(const std::string& variable) const;
  // By name, the other option must be declared already.
  Option Excludes(const std::string& other) const;
  Option Excludes(Option other) const;
  Option Needs(const std::string& other) const;

  // For lists. "--name a,b" gives two values.
  Option CommaSeparated() const;
  // For lists. The option can be repeated, and also takes the arguments that follow its value.
  Option Repeatable() const;
  // For lists. The option can be repeated, and takes exactly one argument each time.
  Option RepeatableWithOneArgument() const;

  // `check` returns the error message, or "".
  Option Check(const std::function<std::string(const std::string&)>& check) const;
  Option InRange(int min, int max) const;
  Option Transform(const std::function<std::string(std::string)>& transform) const;

  // After parsing: whether the option was given.
  bool given() const;

 private:
  CLI::Option* option_;
};

// A name that an option accepts, and the enumerator that it stands for.
struct Choice {
  std::string name;
  int value = 0;
  // Kafka's names for it. They are refused, and the error suggests `name`.
  std::vector<std::string> kafka_names = {};
};

class Command {
 public:
  explicit Command(CLI::App* app) : app_(app) {}

  Command AddCommand(const std::string& name, const std::string& help) const;
  Command RequireSubcommand() const;
  // Exactly one of the options that are added to the result must be given.
  Command AddExclusiveOptions(const std::string& title) const;
  // Text below the options in help.
  void SetFooter(const std::string& text) const;
  // Called if the command was chosen, after its options are stored.
  Command OnParsed(const std::function<void()>& callback) const;

  // `names` is "-p,--partitions" or, for a positional argument, "TOPIC". Help shows the present value of `variable` as the default. If
  // that is empty, absent or 0, then `help` ends with "; default: ...". The supported types are listed in command_line.cc.
  template <typename Value>
  Option AddOption(const std::string& names, Value& variable, const std::string& help) const;
  // `store` gets the value as typed, even an empty one.
  Option AddRawOption(const std::string& names, const std::function<void(const std::string&)>& store, const std::string& help) const;
  template <typename Enum>
  Option AddChoice(const std::string& names, Enum& variable, const std::vector<Choice>& choices, const std::string& help) const {
    const auto store = [&variable](int value) { variable = static_cast<Enum>(value); };
    return AddNumberedChoice(names, static_cast<int>(variable), store, choices, help);
  }
  Option AddFlag(const std::string& names, bool& variable, const std::string& help) const;
  Option AddFlagCallback(const std::string& names, const std::function<void()>& callback, const std::string& help) const;

  // Only for the sources that CMakeLists.txt compiles together with CLI11.
  CLI::App& app() const { return *app_; }

 private:
  Option AddNumberedChoice(const std::string& names, int initial, const std::function<void(int)>& store, const std::vector<Choice>& choices,
                           const std::string& help) const;

  CLI::App* app_;
};

// For callbacks: aborts parsing with a usage error.
[[noreturn]] void RejectCommandLine(const std::string& message);

}  // namespace flotilla::cli
