// Whether one Avro schema can read what another wrote. It decides as SchemaCompatibility of Apache Avro's Java library does.
#include <algorithm>
#include <utility>

#include "client/schemas/avro/avro_type.h"

namespace flotilla::schemas {
namespace {

bool IsPromotion(AvroKind writer, AvroKind reader) {
  if (writer == AvroKind::kString || writer == AvroKind::kBytes) return reader == AvroKind::kString || reader == AvroKind::kBytes;
  return writer >= AvroKind::kInt && writer < reader && reader <= AvroKind::kDouble;
}

bool NamesMatch(const AvroType& reader, const AvroType& writer) {
  if (reader.short_name() == writer.short_name()) return true;
  if (reader.space() == writer.space()) return std::ranges::binary_search(reader.aliases, writer.short_name());
  return !writer.space().empty() && std::ranges::binary_search(reader.aliases, writer.name);
}

class AvroResolution {
 public:
  using Problems = std::vector<Problem>;

  explicit AvroResolution(Budget& budget) : budget_(budget) {}

  // A pair that is being checked counts as compatible, which ends the recursion of recursive types.
  Problems Check(const AvroType& reader, const AvroType& writer) {
    gave_up = gave_up || depth_ == kRecursionMax || !budget_.Spend(16 * Budget::kStep);
    if (gave_up) return {};
    const auto [known, is_new] = results_.try_emplace({&reader, &writer});
    if (is_new) {
      ++depth_;
      known->second = Compare(reader, writer);
      --depth_;
    }
    return known->second;
  }

  bool gave_up = false;

 private:
  static void Append(Problems more, std::string_view step, Problems& problems) {
    for (Problem& problem : more) {
      if (!step.empty()) problem.In(step);
      if (problems.size() < kProblemsMax) problems.push_back(std::move(problem));
    }
  }

  Problems Compare(const AvroType& reader, const AvroType& writer) {
    Problems problems;
    if (writer.kind == AvroKind::kUnion) {
      for (const AvroType* branch : writer.members) Append(Check(reader, *branch), "", problems);
      return problems;
    }
    if (reader.kind == AvroKind::kUnion) return CompareBranches(reader, writer);
    if (reader.kind != writer.kind ? !IsPromotion(writer.kind, reader.kind) : !NamesMatch(reader, writer)) {
      return {Problem("the writer's type " + Quoted(writer.name) + " cannot be read as " + Quoted(reader.name))};
    }
    if (reader.kind == AvroKind::kRecord) return CompareFields(reader, writer);
    if (reader.kind == AvroKind::kEnum) return CompareSymbols(reader, writer);
    if (reader.fixed_bytes != writer.fixed_bytes) {
      return {Problem("the writer's fixed has " + std::to_string(writer.fixed_bytes) + " bytes, and the reader's " +
                      std::to_string(reader.fixed_bytes))};
    }
    if (!reader.members.empty()) Append(Check(*reader.members.front(), *writer.members.front()), "[]", problems);
    return problems;
  }

  Problems CompareBranches(const AvroType& reader, const AvroType& writer) {
    Problems closest = {Problem("the reader's union has no branch for the writer's type " + Quoted(writer.name))};
    gave_up = gave_up || !budget_.Spend(reader.members.size());
    for (const AvroType* branch : reader.members) {
      const bool is_same = branch->kind == writer.kind && NamesMatch(*branch, writer);
      if (gave_up || (!is_same && !IsPromotion(writer.kind, branch->kind))) continue;
      closest = Check(*branch, writer);
      if (closest.empty()) break;
    }
    return closest;
  }

  Problems CompareFields(const AvroType& reader, const AvroType& writer) {
    Problems problems;
    for (const AvroField& field : reader.fields) {
      gave_up = gave_up || !budget_.Spend(Budget::kStep * (1 + field.aliases.size()));
      if (gave_up) break;
      auto found = writer.indexes.find(field.name);
      for (const std::string& alias : field.aliases) found = found != writer.indexes.end() ? found : writer.indexes.find(alias);
      if (found != writer.indexes.end()) Append(Check(*field.type, *writer.fields[found->second].type), field.name, problems);
      else if (!field.default_json)
        Append({Problem("the writer does not have it, and the reader has no default for it")}, field.name, problems);
    }
    return problems;
  }

  Problems CompareSymbols(const AvroType& reader, const AvroType& writer) {
    gave_up = gave_up || !budget_.Spend(Budget::kStep * writer.symbols.size());
    const auto missing = std::ranges::find_if(writer.symbols, [&](const std::string& symbol) { return !reader.indexes.contains(symbol); });
    if (reader.has_default_symbol || missing == writer.symbols.end()) return {};
    return {Problem("the reader's enum has neither the symbol " + Quoted(*missing) + " nor a default")};
  }

  Budget& budget_;
  size_t depth_ = 0;
  std::map<std::pair<const AvroType*, const AvroType*>, Problems> results_;
};

}  // namespace

std::vector<Problem> CheckAvroReads(const AvroType& reader, const AvroType& writer, Budget& budget) {
  AvroResolution resolution(budget);
  std::vector<Problem> problems = resolution.Check(reader, writer);
  return resolution.gave_up ? std::vector{Problem(kTooComplexToCompare)} : problems;
}

}  // namespace flotilla::schemas
