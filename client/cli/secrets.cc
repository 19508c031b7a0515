#include "client/cli/secrets.h"

#include <fcntl.h>
#include <termios.h>
#include <unistd.h>

#include <cstring>
#include <istream>
#include <ostream>

#include "client/cli/files.h"
#include "client/text/secret_path.h"
#include "client/text/text_input.h"

namespace flotilla::cli {
namespace {

client::Error SecretFileError(const std::string& name, const std::string& why) {
  return client::Error(client::ErrorCode::kInvalidArgument, client::reasons::kInvalidArgument, client::Retry::kNever,
                       (name.empty() ? "the standard input" : name) + " " + why);
}

client::Result<std::string> ReadAllText(const TextSource& source) { return TextInput(source, {}).Rest(); }

client::Result<std::string> ReadOnlyLine(const TextSource& source) {
  TextInput input(source, {});
  std::string secret;
  while (true) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto line, input.Next());
    if (!line) break;
    if (line->empty()) continue;
    if (!secret.empty()) return SecretFileError(source.name, "has several lines; it must contain only the secret");
    secret = *line;
  }
  if (secret.empty()) return SecretFileError(source.name, "is empty; it must contain the secret");
  return secret;
}

client::Result<std::string> ReadFileWith(client::Result<std::string> (*read)(const TextSource&), Session& session,
                                         const std::string& path) {
  if (path == "-") return read(session.input());
  InputFile file(path, [&session] { return session.interrupted(); });
  if (file.error() != 0)
    return SecretFileError(read == ReadOnlyLine ? ShownSecretPath(path) : path,
                           std::string("cannot be read: ") + std::strerror(file.error()));
  std::istream in(&file);
  return read({.in = in, .name = path, .error = [&file] { return file.error(); }});
}

}  // namespace

client::Result<std::string> ReadSecretFile(Session& session, const std::string& path) { return ReadFileWith(ReadOnlyLine, session, path); }

client::Result<std::string> ReadTextFile(Session& session, const std::string& path) { return ReadFileWith(ReadAllText, session, path); }

std::string AskTerminalForSecret(const std::string& question, const std::function<bool()>& interrupted) {
  const int terminal = ::open("/dev/tty", O_RDWR | O_CLOEXEC | O_NOCTTY);
  if (terminal < 0) return "";
  std::string answer;
  if (termios usual{}; ::tcgetattr(terminal, &usual) == 0) {
    termios hidden = usual;
    hidden.c_lflag &= ~static_cast<tcflag_t>(ECHO);
    ::tcsetattr(terminal, TCSAFLUSH, &hidden);
    InputFile keyboard(terminal, interrupted);
    OutputFile screen(terminal);
    std::istream in(&keyboard);
    std::ostream out(&screen);
    out << question << std::flush;
    std::getline(in, answer);
    out << '\n' << std::flush;
    ::tcsetattr(terminal, TCSANOW, &usual);
  }
  ::close(terminal);
  return interrupted() ? "" : answer;
}

}  // namespace flotilla::cli
