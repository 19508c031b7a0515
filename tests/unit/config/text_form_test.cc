// Configuration files as people save them: read as the clean one, or refused with the cause.
#include "deploy/service/text_form.h"

#include <gmock/gmock.h>

#include "server/config/load.h"

namespace flotilla::config {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

const Environment kHost{.hostname = "host1"};
const std::string kClean =
    "# für uns\n"
    "cluster:\n"
    "  name: \"orders\"   # not 'bills'\n"
    "  seeds: [127.0.0.1:9651, 127.0.0.1:9751]\n"
    "node:\n"
    "  data_dir: /data/größe\n";

std::string Replaced(std::string text, const std::string& what, const std::string& by) {
  for (size_t at = text.find(what); at != std::string::npos; at = text.find(what, at + by.size())) text.replace(at, what.size(), by);
  return text;
}

std::string Utf16(const std::string& text, bool little) {
  std::string out;
  for (size_t i = 0; i < text.size(); ++i) {
    // Two bytes of UTF-8 are enough for the letters above.
    const auto byte = static_cast<unsigned char>(text[i]);
    const unsigned letter = byte < 0x80 ? byte : (byte & 0x1fU) << 6 | (static_cast<unsigned char>(text[++i]) & 0x3fU);
    const char high = static_cast<char>(letter >> 8);
    const char low = static_cast<char>(letter);
    out += little ? std::string{low, high} : std::string{high, low};
  }
  return out;
}

struct Form {
  const char* name;
  std::string text;
  std::string has;
};
void PrintTo(const Form& form, std::ostream* out) { *out << form.name; }

class FormTest : public testing::TestWithParam<Form> {};

TEST_P(FormTest, IsReadAsTheCleanFileWithOneLineAboutIt) {
  const LoadedConfig clean = ParseConfig("f.yaml", kClean, kHost);
  ASSERT_THAT(clean.problems, IsEmpty()) << clean.problems[0].ToString();
  const LoadedConfig loaded = ParseConfig("f.yaml", GetParam().text, kHost);
  ASSERT_THAT(loaded.problems, SizeIs(1)) << loaded.problems.back().ToString();
  EXPECT_TRUE(loaded.problems[0].warning);
  EXPECT_THAT(loaded.problems[0].ToString(), HasSubstr("warning: the file has " + GetParam().has + ", and is read as"));
  EXPECT_EQ(loaded.config, clean.config);
}

const Form kForms[] = {
    {"ByteOrderMark", "\xef\xbb\xbf" + kClean, "a byte-order mark"},
    {"LittleUtf16", "\xff\xfe" + Utf16(kClean, true), "UTF-16"},
    {"BigUtf16", "\xfe\xff" + Utf16(kClean, false), "UTF-16"},
    {"Utf16WithoutAMark", Utf16(kClean, true), "UTF-16"},
    {"WindowsLineEnds", Replaced(kClean, "\n", "\r\n"), "CR line endings"},
    {"OldLineEnds", Replaced(kClean, "\n", "\r"), "CR line endings"},
    {"Tabs", Replaced(kClean, "\n  ", "\n\t"), "tabs"},
    {"ATabAmongSpaces", Replaced(kClean, "\n  seeds", "\n\tseeds"), "tabs"},
    {"NoBreakSpaces", Replaced(kClean, "  ", "\xc2\xa0 "), "no-break spaces"},
    {"NoBreakSpacesInAList", Replaced(kClean, ", ", ",\xc2\xa0"), "no-break spaces"},
    {"InvisibleLetters",
     Replaced(kClean, "cluster:",
              "\xe2\x80\x8b"
              "cluster:"),
     "invisible characters"},
    {"TypographicQuotes", Replaced(kClean, "\"orders\"", "“orders”"), "typographic quotes"},
    {"GermanQuotes", Replaced(kClean, "\"orders\"", "„orders“"), "typographic quotes"},
    {"SingleQuotes", Replaced(kClean, "\"orders\"", "‘orders’"), "typographic quotes"},
    {"Latin1InAComment", Replaced(kClean, "für", "f\xfcr"), "invalid UTF-8 in comments"},
    {"CodeBlock", "```yaml\n" + kClean + "```\n", "the fences of a code block"},
    {"AllAtOnce", "\xff\xfe" + Utf16(Replaced(Replaced(kClean, "\n  ", "\n\t"), "\n", "\r\n"), true), "UTF-16, CR line endings and tabs"},
};
INSTANTIATE_TEST_SUITE_P(All, FormTest, testing::ValuesIn(kForms), [](const auto& param_info) { return param_info.param.name; });

TEST(TextFormTest, TextInsideAValueIsPreserved) {
  for (const std::string text : {"a: \"x\t\xc2\xa0“y”\"\n", "a: 'it''s\xc2\xa0x' # “no”\n", "a: /data/my\u00a0disk\n", "a: b # c\td\n",
                                 "a: \"two\n  lines\xc2\xa0here\"\n", "a: |\n  don't\n"}) {
    const PlainText plain = ToPlainText(text);
    EXPECT_EQ(plain.text, text);
    EXPECT_THAT(plain.changed, IsEmpty()) << text;
    EXPECT_THAT(plain.errors, IsEmpty()) << text;
  }
}

TEST(TextFormTest, AnAmbiguousCharacterIsTheOnlyErrorAndHasItsPosition) {
  const LoadedConfig loaded = ParseConfig("f.yaml",
                                          "node:\n  data_dir: /gr\xf6\xdf"
                                          "e\ncluster: {name: a}\n",
                                          kHost);
  std::vector<std::string> messages;
  messages.reserve(loaded.problems.size());
  for (const ConfigError& problem : loaded.problems) messages.push_back(problem.ToString());
  EXPECT_THAT(messages, ElementsAre("f.yaml:2:16: byte 0xf6 is not valid UTF-8; save the file as UTF-8",
                                    "f.yaml:2:17: byte 0xdf is not valid UTF-8; save the file as UTF-8"));
}

TEST(TextFormTest, InvalidYamlReportsNoMissingKeys) {
  const LoadedConfig loaded = ParseConfig("f.yaml", "cluster: {name: a\n", kHost);
  ASSERT_THAT(loaded.problems, SizeIs(1));
  EXPECT_THAT(loaded.problems[0].text, HasSubstr("not valid YAML"));
  const LoadedConfig mixed = ParseConfig("f.yaml", "cluster:\n\t  name: a\n  seeds: []\n", kHost);
  ASSERT_THAT(mixed.problems, SizeIs(2));
  EXPECT_THAT(mixed.problems[1].text, HasSubstr("indent with spaces alone"));
}

TEST(TextFormTest, ListsAreReadAsPeopleTypeThem) {
  const std::vector<Address> seeds = {{"127.0.0.1", 9651}, {"::1", 9751}};
  for (const std::string text : {"[127.0.0.1:9651, \"[::1]:9751\"]", "127.0.0.1:9651, [::1]:9751", "127.0.0.1:9651,[::1]:9751",
                                 "127.0.0.1:9651 [::1]:9751", "127.0.0.1:9651; [::1]:9751;", "\"[127.0.0.1:9651, [::1]:9751]\"",
                                 "[\"127.0.0.1:9651, [::1]:9751\"]", "\n  - 127.0.0.1:9651,\n  - \"[::1]:9751\""}) {
    const LoadedConfig loaded = ParseConfig("f.yaml", "cluster:\n  name: a\n  seeds: " + text + "\n", kHost);
    ASSERT_TRUE(loaded.ok()) << text << ": " << loaded.problems[0].ToString();
    EXPECT_EQ(loaded.config.cluster.seeds, seeds) << text;
  }
  for (const std::string text : {"127.0.0.1:9651, [::1]:9751", " 127.0.0.1:9651 ,[::1]:9751 \r", "[127.0.0.1:9651, [::1]:9751]"}) {
    const Environment environment{.variables = {{"FLOTILLA_CLUSTER__SEEDS", text}}, .hostname = "host1"};
    const LoadedConfig loaded = ParseConfig("f.yaml", "cluster: {name: a}\n", environment);
    ASSERT_TRUE(loaded.ok()) << text << ": " << loaded.problems[0].ToString();
    EXPECT_EQ(loaded.config.cluster.seeds, seeds) << text;
  }
}

}  // namespace
}  // namespace flotilla::config
