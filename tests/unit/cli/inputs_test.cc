// How `produce` reads files of different encodings and line endings.
#include <filesystem>
#include <fstream>

#include "client/cli/exit_codes.h"
#include "client/text/text_input.h"
#include "tests/unit/cli/cli_fixture.h"

namespace flotilla::cli {
namespace {

using flotilla::testing::MakeError;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;
using namespace std::string_literals;

// As Windows writes it, with a byte-order mark. ASCII and `pair` only, which is U+1F6A2, a ship.
std::string Utf16(const std::string& text, bool big_endian = false, bool marked = true) {
  std::string out;
  const auto put = [&](unsigned unit) {
    const char high = static_cast<char>(unit >> 8);
    const char low = static_cast<char>(unit & 0xff);
    out += big_endian ? std::string{high, low} : std::string{low, high};
  };
  if (marked) put(0xfeff);
  for (size_t i = 0; i < text.size(); ++i) {
    if (text.compare(i, 4, "\xf0\x9f\x9a\xa2") == 0) {
      put(0xd83d);
      put(0xdea2);
      i += 3;
    } else {
      put(static_cast<unsigned char>(text[i]));
    }
  }
  return out;
}

class InputsTest : public CliFixture {
 protected:
  InputsTest() {
    log->CreateTopic("logs", 1);
    std::filesystem::create_directories(directory);
  }
  ~InputsTest() override { std::filesystem::remove_all(directory); }

  std::string File(const std::string& name, const std::string& content) {
    std::ofstream(directory / name, std::ios::binary) << content;
    return directory / name;
  }
  // The values that the content becomes, from a file and from the standard input alike.
  std::vector<std::string> Produced(const std::string& content, std::vector<std::string> options = {}) {
    std::vector<std::string> values[2];
    for (const bool from_file : {true, false}) {
      log->DeleteTopic("logs");
      log->CreateTopic("logs", 1);
      std::vector<std::string> arguments = {"produce", "logs"};
      if (from_file) arguments.push_back(File("input", content));
      arguments.insert(arguments.end(), options.begin(), options.end());
      code = Run(arguments, from_file ? "" : content);
      values[from_file ? 0 : 1] = log->Values("logs", 0);
    }
    EXPECT_EQ(values[0], values[1]);
    return values[0];
  }

  const std::filesystem::path directory = std::filesystem::path(::testing::TempDir()) / ("inputs_" + std::to_string(getpid()));
  int code = 0;
};

TEST_F(InputsTest, TextIsTheSameHoweverItWasSaved) {
  const std::vector<std::string> clean = {"a", "b \xf0\x9f\x9a\xa2", "", "c"};
  const std::string text = "a\nb \xf0\x9f\x9a\xa2\n\nc\n";
  std::string windows;
  for (const char c : text) windows += c == '\n' ? "\r\n"s : std::string(1, c);
  EXPECT_EQ(Produced(text), clean);
  EXPECT_THAT(err, Not(HasSubstr("--raw"))) << "nothing was changed";
  for (const std::string& saved : {"\xef\xbb\xbf" + text, windows, "\xef\xbb\xbf" + windows, text.substr(0, text.size() - 1), Utf16(text),
                                   Utf16(windows), Utf16(text, /*big_endian=*/true)}) {
    EXPECT_EQ(Produced(saved), clean) << ::testing::PrintToString(saved);
    EXPECT_EQ(code, kExitOk);
  }
}

TEST_F(InputsTest, NormalizationIsReportedInOneLine) {
  Produced(
      "\xef\xbb\xbf"
      "a\r\nb\r\n");
  EXPECT_THAT(err, HasSubstr("left out the byte-order mark, the CR at the end of 2 lines; --raw keeps every byte\n"));
  Produced(Utf16("a\n"));
  EXPECT_THAT(err, HasSubstr("read as UTF-16; --raw"));
}

TEST_F(InputsTest, RawKeepsEveryByte) {
  EXPECT_THAT(Produced("\xef\xbb\xbf"
                       "a\r\n\r\n",
                       {"--raw"}),
              ElementsAre("\xef\xbb\xbf"
                          "a\r",
                          "\r"));
  EXPECT_THAT(Produced("\xff\xfe\n", {"--raw"}), ElementsAre("\xff\xfe"));
}

TEST_F(InputsTest, BlankLinesHaveNoKey) {
  EXPECT_THAT(Produced("k:a\r\n\r\nk:\nk:b\n\n  \n", {"-K", ":"}), ElementsAre("a", "", "b"));
  EXPECT_EQ(code, kExitOk) << err;
  EXPECT_THAT(err, HasSubstr("3 blank lines"));
  EXPECT_THAT(Produced("k\ta\n\t\n", {"-K", "\\t"}), ElementsAre("a", "")) << "an empty key is a key";
  EXPECT_THAT(Produced("k:a\nno key\nk:b\n", {"-K", ":"}), ElementsAre("a"));
  EXPECT_THAT(err, HasSubstr("line 2: no key delimiter ':' in it: no key"));
}

TEST_F(InputsTest, JsonLinesAreTheSameHoweverTheyWereSaved) {
  const std::string text = "{\"value\":\"a\"}\n{\"value\":{\"b\": 1}}\n";
  for (const std::string& saved : {text, "\xef\xbb\xbf" + text, "\r\n" + text + "\n  \n", Utf16(text), Utf16(text, false, /*marked=*/false),
                                   Utf16(text, true, false)}) {
    EXPECT_THAT(Produced(saved, {"--jsonl"}), ElementsAre("a", "{\"b\": 1}")) << ::testing::PrintToString(saved);
    EXPECT_EQ(code, kExitOk) << err;
  }
}

TEST_F(InputsTest, InvalidJsonIsReportedWithCauseAndLine) {
  const auto refusal = [this](const std::string& line) {
    EXPECT_THAT(Produced("{\"value\":\"a\"}\n" + line + "\n", {"--jsonl"}), ElementsAre("a"));
    EXPECT_EQ(code, kExitPartial);
    EXPECT_THAT(err, HasSubstr("line 2: "));
    return err;
  };
  EXPECT_THAT(refusal("{\"value\":\"caf\xe9\"}"), HasSubstr("iconv"));
  EXPECT_THAT(refusal("[{\"value\":\"b\"}]"), HasSubstr("jq -c '.[]'"));
  EXPECT_THAT(refusal("{"), HasSubstr("jq -c ."));
  EXPECT_THAT(refusal("{\"value\":\"b\"},"), HasSubstr("invalid JSON from character 14 on: ,"));
  EXPECT_THAT(refusal("value"), HasSubstr("not a JSON object: value"));
}

TEST_F(InputsTest, LinesOfOldMacsAreNotOneRecord) {
  EXPECT_THAT(Produced("a\rb\r"), IsEmpty());
  EXPECT_THAT(err, HasSubstr("old Macs"));
  EXPECT_THAT(Produced("10 %\r20 %\r\n"), ElementsAre("10 %\r20 %")) << "a CR within a line is part of it";
}

TEST_F(InputsTest, InvalidUtf16IsReportedWithItsLine) {
  EXPECT_THAT(Produced(Utf16("a\n") + "\x3d\xd8" + Utf16("x\n", false, false)), ElementsAre("a"));
  EXPECT_THAT(err, HasSubstr("line 2: broken UTF-16"));
  EXPECT_THAT(Produced(Utf16("a\nb") + "c"), ElementsAre("a"));
  EXPECT_THAT(err, HasSubstr("line 2: broken UTF-16"));
}

TEST_F(InputsTest, ACompressedFileIsNotSplitIntoRecords) {
  const std::string gzip = "\x1f\x8b\x08\0a\nb"s;
  EXPECT_THAT(Produced(gzip), IsEmpty());
  EXPECT_THAT(err, HasSubstr("the input is compressed with gzip; decompress it first"));
  EXPECT_EQ(Run({"produce", "logs", File("good", "a\n"), File("b.zst", "\x28\xb5\x2f\xfd")}), kExitUsage);
  EXPECT_THAT(err, HasSubstr("b.zst' is compressed with zstd"));
  EXPECT_THAT(log->Values("logs", 0), IsEmpty());
  EXPECT_THAT(Produced("BZh91AY&SY\n"), IsEmpty());
  EXPECT_THAT(Produced("BZh is text\n"), ElementsAre("BZh is text"));
  EXPECT_THAT(Produced(gzip, {"--raw"}), ElementsAre("\x1f\x8b\x08\0a"s, "b"));
}

TEST_F(InputsTest, ADirectoryIsRefusedAsInput) {
  const std::string good = File("good", "a\n");
  EXPECT_EQ(Run({"produce", "logs", good, directory}), kExitUsage);
  EXPECT_THAT(err, HasSubstr("is a directory"));
  EXPECT_EQ(Run({"produce", "logs", good, directory / "missing"}), kExitUsage);
  EXPECT_THAT(err, HasSubstr("missing': No such file or directory"));
  EXPECT_THAT(log->Values("logs", 0), IsEmpty()) << "all inputs are looked at before the first is sent";
  EXPECT_EQ(Run({"call", "AdminService/GetTopic", "-d", "@" + directory.string()}), kExitUsage);
  EXPECT_THAT(err, HasSubstr("Is a directory"));
}

TEST_F(InputsTest, AReadErrorIsNotEndOfInput) {
  in_error = [] { return EIO; };
  EXPECT_EQ(Run({"produce", "logs"}, "a\n"), kExitPartial);
  EXPECT_THAT(err, HasSubstr("cannot read the standard input: Input/output error"));
}

TEST_F(InputsTest, ARequestIsReadAsItWasSaved) {
  const std::string file = File("request", Utf16("{\"topic\":{\"name\":\"logs\"}}\r\n"));
  EXPECT_EQ(Run({"call", "AdminService/GetTopic", "-d", "@" + file}), kExitOk) << err;
}

TEST_F(InputsTest, AFailedRecordIsReportedWithItsFileAndLine) {
  log->refuse = [](const v1::ProduceItem& item) -> std::unique_ptr<v1::Error> {
    for (const v1::Record& record : item.batch().records().records()) {
      if (record.value() != "long") continue;
      return std::make_unique<v1::Error>(MakeError(v1::ERROR_REASON_LIMIT_EXCEEDED, 3, v1::RETRY_NEVER, "a record is too long"));
    }
    return nullptr;
  };
  const std::string first = File("first", "a\nb\n");
  const std::string second = File("second", "c\n\nlong\n");
  EXPECT_EQ(Run({"produce", "logs", first, second, "--linger", "0s"}), kExitPartial);
  EXPECT_THAT(err, HasSubstr("second: line 3: a record is too long"));
}

TEST_F(InputsTest, ALineThatNoRecordCanHoldFailsAlone) {
  const std::string huge(9'000'000, 'x');
  EXPECT_THAT(Produced("a\n" + huge + "\nb\n"), ElementsAre("a", "b"));
  EXPECT_EQ(code, kExitPartial);
  EXPECT_THAT(err, HasSubstr("line 2: a record of 90"));
  EXPECT_THAT(err, HasSubstr("produced 2 records, 1 failed"));
}

TEST(TextInputTest, AnOversizedLineIsSkipped) {
  std::istringstream in("a\n" + std::string(size_t{70} << 20, 'x') + "\nb\n");
  TextInput input({.in = in, .name = "a.txt"}, {});
  EXPECT_EQ(**input.Next(), "a");
  const auto too_long = input.Next();
  ASSERT_FALSE(too_long.ok());
  EXPECT_EQ(too_long.error().reason(), "LIMIT_EXCEEDED");
  EXPECT_EQ(**input.Next(), "b");
  EXPECT_EQ(input.Position(), "a.txt: line 3");
  EXPECT_EQ(*input.Next(), std::nullopt);
}

}  // namespace
}  // namespace flotilla::cli
