// The three formats: what tests/schemas cannot compare with another library, above all limits and messages.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "client/schemas/schema.h"
#include "client/schemas/varint.h"

namespace flotilla::schemas {
namespace {

using ::testing::HasSubstr;

client::Result<SchemaPointer> TryParse(Format format, const std::string& text) {
  return ParseSchema({.format = format, .text = text}, [](const Reference&) { return kVersionNotFound("none"); });
}

SchemaPointer Parsed(Format format, const std::string& text) {
  const client::Result<SchemaPointer> schema = TryParse(format, text);
  EXPECT_TRUE(schema.ok()) << schema.error();
  return *schema;
}

std::string ParseError(Format format, const std::string& text) { return std::string(TryParse(format, text).error().message()); }

// The JSON, or the error's message.
std::string Decoded(const SchemaPointer& schema, const std::string& bytes) {
  Budget budget = Budget::ForRecords(bytes.size());
  std::string json;
  const client::Error error = schema->Decode({.bytes = bytes}, budget, json);
  return error.ok() ? json : std::string(error.message());
}

std::string RoundTrip(const SchemaPointer& schema, const std::string& json) {
  std::string bytes;
  const client::Error error = schema->Encode(json, {}, bytes);
  return error.ok() ? Decoded(schema, bytes) : std::string(error.message());
}

// Empty: the reader can read the writer.
std::string Incompatibility(Format format, const std::string& reader, const std::string& writer) {
  Budget budget(kComparisonBudget / 64);
  const std::vector<Problem> problems = Parsed(format, reader)->CheckReads(*Parsed(format, writer), budget);
  return problems.empty() ? "" : problems.front().Text();
}

std::string Repeated(const std::string& text, size_t count) {
  std::string all;
  for (size_t i = 0; i < count; ++i) all += text;
  return all;
}

std::string AvroRecord(const std::string& fields) { return R"({"type":"record","name":"R","fields":[)" + fields + "]}"; }

TEST(AvroTest, SpellingIsNotIdentityButADefaultIs) {
  const auto identity = [](const std::string& text) { return Parsed(Format::kAvro, text)->description().identity; };
  EXPECT_EQ(
      identity(R"({"type":"record","name":"a.R","fields":[{"name":"f","type":{"type":"string"}},{"name":"g","type":["null","R"]}]})"),
      identity(
          R"({"name":"R","namespace":"a","type":"record","fields":[{"type":"string","name":"f"},{"name":"g","type":["null","a.R"]}]})"));
  EXPECT_NE(identity(AvroRecord(R"({"name":"f","type":"int"})")), identity(AvroRecord(R"({"name":"f","type":"int","default":1})")));
}

TEST(AvroTest, AnInvalidDefaultIsAFlawButStillDecodes) {
  const SchemaPointer schema = Parsed(Format::kAvro, AvroRecord(R"({"name":"f","type":"int","default":"x"})"));
  EXPECT_THAT(schema->description().flaw, HasSubstr("the default of field 'f' is invalid"));
  EXPECT_EQ(Decoded(schema, "\x02"), R"({"f":1})");
}

// Avro 1.11 for Java writes such schemas.
TEST(AvroTest, ATypeInANamespaceCanReferToAnEnclosingRecordThatHasNone) {
  const SchemaPointer schema = Parsed(Format::kAvro, R"({"type":"record","name":"R","fields":[{"name":"f","type":
      {"type":"record","name":"S","namespace":"shop","fields":[{"name":"g","type":["null","R"]}]}}]})");
  EXPECT_EQ(RoundTrip(schema, R"({"f":{"g":{"f":{"g":null}}}})"), R"({"f":{"g":{"f":{"g":null}}}})");
}

TEST(AvroTest, LogicalTypesAreText) {
  const SchemaPointer schema = Parsed(Format::kAvro, AvroRecord(R"(
      {"name":"a","type":{"type":"bytes","logicalType":"decimal","precision":30,"scale":2}},
      {"name":"b","type":{"type":"fixed","name":"F","size":4,"logicalType":"decimal","precision":6,"scale":3}},
      {"name":"c","type":{"type":"int","logicalType":"date"}},
      {"name":"d","type":{"type":"long","logicalType":"timestamp-micros"}},
      {"name":"e","type":{"type":"long","logicalType":"timestamp-millis"}})"));
  const std::string json =
      R"({"a":"-1234567890123456789012.80","b":"-0.128","c":"1969-12-31","d":"1969-12-31T23:59:59.999999Z","e":9223372036854775807})";
  EXPECT_EQ(RoundTrip(schema, json), json);
  EXPECT_THAT(RoundTrip(schema, R"({"a":"0.001"})"), HasSubstr("field a: '\"0.001\"' is not a decimal of 30 digits, 2 of them"));
}

TEST(AvroTest, EncodingNamesTheFieldInsideAUnion) {
  const SchemaPointer schema = Parsed(
      Format::kAvro, AvroRecord(R"({"name":"next","type":["null","R"],"default":null},{"name":"n","type":["int","long"],"default":0})"));
  EXPECT_EQ(RoundTrip(schema, R"({"next":{"n":{"long":5}}})"), R"({"next":{"next":null,"n":5},"n":0})");
  EXPECT_EQ(RoundTrip(schema, R"({"next":{"m":1}})"), "field next.m: 'R' has no such field");
}

TEST(AvroTest, AUnionDoesNotRoundANumberIfABranchHoldsIt) {
  const SchemaPointer schema = Parsed(Format::kAvro, R"(["float","double","long"])");
  for (const char* number : {"0.1", "0.123456789012", "9007199254740993"}) EXPECT_EQ(RoundTrip(schema, number), number);
}

TEST(AvroTest, ASmallRecordCannotDecodeToAHugeOrDeepValue) {
  std::string count;
  AppendZigzag(INT64_MAX, count);
  EXPECT_THAT(Decoded(Parsed(Format::kAvro, R"({"type":"array","items":"null"})"), count), HasSubstr("too large"));
  EXPECT_THAT(Decoded(Parsed(Format::kAvro, AvroRecord(R"({"name":"f","type":"R"})")), ""), HasSubstr("nested too deeply"));
  EXPECT_THAT(Decoded(Parsed(Format::kAvro, R"("string")"), count), HasSubstr("ends before the value"));
  EXPECT_THAT(Decoded(Parsed(Format::kAvro, R"("int")"), "\x02\x02"), HasSubstr("1 byte more"));
}

TEST(AvroTest, ALongChainOfTypesIsTooComplexToCompare) {
  std::string types = R"({"type":"record","name":"T0","fields":[]})";
  for (int i = 1; i <= 2000; ++i) {
    types +=
        R"(,{"type":"record","name":"T)" + std::to_string(i) + R"(","fields":[{"name":"f","type":"T)" + std::to_string(i - 1) + "\"}]}";
  }
  const auto schema = [&types](const std::string& name) {
    return AvroRecord(R"({"name":")" + name + R"(","type":["null",)" + types + R"(],"default":null},{"name":"last","type":"T2000"})");
  };
  EXPECT_EQ(Incompatibility(Format::kAvro, schema("a"), schema("b")), kTooComplexToCompare);
}

TEST(SchemaLimitsTest, DeepAndLargeSchemasAreRefused) {
  EXPECT_THAT(ParseError(Format::kAvro, Repeated("[", 100'000) + Repeated("]", 100'000)), HasSubstr("levels of nesting"));
  EXPECT_THAT(ParseError(Format::kProtobuf, Repeated("message M {", 50'000)), HasSubstr("levels of nesting"));
  EXPECT_THAT(ParseError(Format::kProtobuf, "message M { reserved 1" + Repeated(",1", 100'000) + "; }"), HasSubstr("ranges"));
  EXPECT_THAT(ParseError(Format::kJson, std::string(kSchemaBytesMax + 1, ' ')), HasSubstr("larger than 1.0MiB"));
}

TEST(SchemaLimitsTest, ReferencesAreCountedThroughAllLevels) {
  const auto next = [](const Reference& one) -> client::Result<Source> {
    return Source{.text = R"("int")", .references = {{.name = one.name + "x"}}};
  };
  EXPECT_EQ(ParseSchema({.text = R"("int")", .references = {{.name = "x"}}}, next).error().reason(), kSchemaTooLarge.reason);
}

TEST(ProtobufTest, WellKnownImportsNeedNoReferenceAndOthersDo) {
  const SchemaPointer schema = Parsed(Format::kProtobuf, R"(syntax = "proto3";
      import "google/protobuf/timestamp.proto"; import "google/type/money.proto"; import "confluent/meta.proto";
      message M { google.protobuf.Timestamp at = 1; google.type.Money price = 2 [(confluent.field_meta) = {doc: "d"}]; bool paid = 3; })");
  EXPECT_EQ(RoundTrip(schema, R"({"at":"2026-01-31T12:00:00Z","price":{"units":5}})"),
            R"({"at":"2026-01-31T12:00:00Z","price":{"currency_code":"","units":"5","nanos":0},"paid":false})");
  EXPECT_THAT(ParseError(Format::kProtobuf, R"(import "flotilla/v1/records.proto";)"), HasSubstr("has no reference"));
  EXPECT_THAT(ParseError(Format::kProtobuf, "message M { optional Missing m = 1; }"), HasSubstr("M.m: \"Missing\" is not defined"));
}

TEST(ProtobufTest, EveryCommonFileParses) {
  for (const char* name : {"calendar_period", "color", "date", "datetime", "dayofweek", "decimal", "expr", "fraction", "interval", "latlng",
                           "money", "month", "phone_number", "postal_address", "quaternion", "timeofday"}) {
    EXPECT_EQ(ParseError(Format::kProtobuf, "import \"google/type/" + std::string(name) + ".proto\";"), "");
  }
  for (const char* name : {"any", "api", "descriptor", "duration", "empty", "field_mask", "source_context", "struct", "type", "wrappers"}) {
    EXPECT_EQ(ParseError(Format::kProtobuf, "import \"google/protobuf/" + std::string(name) + ".proto\";"), "");
  }
}

TEST(ProtobufTest, TheSerializedFormIsTheSameSchemaWithTheSameIndexes) {
  const SchemaPointer text = Parsed(Format::kProtobuf, R"(syntax = "proto3"; package p;
      message M { map<string, int32> counts = 1; message Inner { optional int32 n = 1; } })");
  const SchemaPointer serialized = Parsed(Format::kProtobuf, text->Serialized());
  EXPECT_EQ(serialized->description().identity, text->description().identity);
  EXPECT_EQ(*Parsed(Format::kProtobuf, serialized->description().text)->FindMessage("M.Inner"), (MessageIndexes{0, 1}));
}

TEST(ProtobufTest, NestedAnysAndEmptyWideMessagesAreBounded) {
  std::string any;
  for (int i = 0; i < 1000; ++i) {
    std::string outer = "\x0a\x14/google.protobuf.Any\x12";
    AppendVarint(any.size(), &outer);
    any = outer + any;
  }
  std::string record = "\x0a";
  AppendVarint(any.size(), &record);
  const SchemaPointer with_any =
      Parsed(Format::kProtobuf, R"(import "google/protobuf/any.proto"; message M { optional google.protobuf.Any a = 1; })");
  EXPECT_THAT(Decoded(with_any, record + any), HasSubstr("nested too deeply"));

  std::string fields;
  for (int i = 2; i < 1000; ++i) fields += "int32 field_" + std::to_string(i) + " = " + std::to_string(i) + ";";
  const SchemaPointer wide = Parsed(Format::kProtobuf, "syntax = \"proto3\"; message M { repeated M m = 1; " + fields + "}");
  EXPECT_THAT(Decoded(wide, Repeated(std::string("\x0a\0", 2), 1000)), HasSubstr("too large"));
}

TEST(ProtobufTest, AnIncompatibilityNamesTheField) {
  const auto check = [](const std::string& reader, const std::string& writer) {
    return Incompatibility(Format::kProtobuf, "syntax = \"proto3\"; message M {" + reader + "}",
                           "syntax = \"proto3\"; message M {" + writer + "}");
  };
  EXPECT_EQ(check("int64 renamed = 1; string added = 3;", "int32 a = 1; bool removed = 2;"), "");
  EXPECT_EQ(check("string a = 1;", "int32 a = 1;"), "field M.a: the writer's type 'int32' cannot be read as 'string' (number 1)");
  EXPECT_THAT(check("map<string, float> a = 1;", "map<string, double> a = 1;"), HasSubstr("field M.a.value"));
  EXPECT_THAT(check("oneof o { int32 a = 1; int32 b = 2; }", "int32 a = 1; int32 b = 2;"), HasSubstr("field M.b"));
  EXPECT_THAT(check("oneof o { int32 a = 1; }", "oneof o { int32 a = 1; int32 b = 2; }"), HasSubstr("field M.b"));
  EXPECT_THAT(check("", "message Gone {}"), HasSubstr("no message 'M.Gone'"));
}

TEST(JsonSchemaTest, ANewPropertyNeedsAClosedWriter) {
  const std::string reader = R"({"type":"object","properties":{"a":{"type":"string"},"b":{"type":"number"}}})";
  EXPECT_EQ(
      Incompatibility(Format::kJson, reader, R"({"type":"object","properties":{"b":{"type":"integer"}},"additionalProperties":false})"),
      "");
  EXPECT_THAT(Incompatibility(Format::kJson, reader, R"({"type":"object","properties":{"b":{"type":"integer"}}})"),
              HasSubstr("field a: the writer allows any value"));
}

TEST(JsonSchemaTest, UnevaluatedPropertiesCloseAnObject) {
  const std::string small = R"({"properties":{"a":{}},"unevaluatedProperties":false})";
  const std::string large = R"({"properties":{"a":{},"b":{}},"unevaluatedProperties":false})";
  EXPECT_EQ(Incompatibility(Format::kJson, large, small), "");
  EXPECT_EQ(Incompatibility(Format::kJson, small, large), "field b: the writer allows it, and the reader does not");
  const auto combined = [](const std::string& inner) {
    return R"({"allOf":[{"properties":{)" + inner + R"(}}],"unevaluatedProperties":false})";
  };
  EXPECT_THAT(Incompatibility(Format::kJson, combined(""), combined(R"("a":{})")), HasSubstr("cannot be compared"));
}

// The registry's allowances let `narrow` read `wide`, although it accepts fewer values.
void ExpectNoAllowanceWhereAMatchRejects(const std::string& narrow, const std::string& wide) {
  EXPECT_EQ(Incompatibility(Format::kJson, narrow, wide), "");
  for (const char* prefix : {R"({"not":)", R"({"then":false,"if":)", R"({"maxContains":1,"contains":)"}) {
    SCOPED_TRACE(prefix);
    const std::string writer = prefix + narrow + "}";
    EXPECT_THAT(Incompatibility(Format::kJson, prefix + wide + "}", writer), HasSubstr("stricter than the writer's"));
    EXPECT_EQ(Incompatibility(Format::kJson, writer, writer), "");
  }
}

TEST(JsonSchemaTest, OneOfIsNotAnyOfWhereAMatchRejects) {
  ExpectNoAllowanceWhereAMatchRejects(R"({"oneOf":[{"minimum":0},{"maximum":5}]})", R"({"anyOf":[{"minimum":0},{"maximum":5}]})");
}

TEST(JsonSchemaTest, ADefaultDoesNotSatisfyRequiredWhereAMatchRejects) {
  ExpectNoAllowanceWhereAMatchRejects(R"({"properties":{"a":{"default":1}},"required":["a"]})", R"({"properties":{"a":{"default":1}}})");
}

TEST(JsonSchemaTest, RecursiveSchemasAreCompared) {
  const auto tree = [](const std::string& type) {
    return R"({"type":"object","properties":{"children":{"type":"array","items":{"$ref":"#"}},"n":{"type":")" + type + "\"}}}";
  };
  EXPECT_EQ(Incompatibility(Format::kJson, tree("number"), tree("integer")), "");
  EXPECT_THAT(Incompatibility(Format::kJson, tree("integer"), tree("number")), HasSubstr("n: the writer allows the type number"));
}

TEST(JsonSchemaTest, ExponentialAndEndlessSchemasEndWithTheBudget) {
  std::string definitions = R"("d0":{"type":"string"})";
  for (int i = 1; i <= 60; ++i) {
    const std::string earlier = R"({"$ref":"#/definitions/d)" + std::to_string(i - 1) + "\"}";
    definitions += ",\"d" + std::to_string(i) + R"(":{"anyOf":[)" + earlier + "," + earlier + "]}";
  }
  const std::string wide = R"({"not":{"$ref":"#/definitions/d60"},"definitions":{)" + definitions + "}}";
  EXPECT_EQ(RoundTrip(Parsed(Format::kJson, wide), "1"), kTooComplexToCheck);
  EXPECT_EQ(Incompatibility(Format::kJson, wide, wide), kTooComplexToCompare);
  EXPECT_EQ(RoundTrip(Parsed(Format::kJson, R"({"$ref":"#"})"), "1"), kTooComplexToCheck);
}

TEST(JsonSchemaTest, AReferenceIsNeverFetchedByItsUrl) {
  EXPECT_THAT(ParseError(Format::kJson, R"({"$ref":"http://127.0.0.1:1/a.json"})"), HasSubstr("is not in the schema or its references"));
}

}  // namespace
}  // namespace flotilla::schemas
