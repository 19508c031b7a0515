// What the decoders, encoders and comparisons of all formats share: a bound on their work, and the path of a field. Pure.
#pragma once

#include <algorithm>
#include <charconv>
#include <cmath>
#include <cstddef>
#include <string>
#include <string_view>
#include <utility>

#include "client/schemas/errors.h"
#include "client/schemas/limits.h"
#include "client/text/text.h"
#include "storage/base/text.h"

namespace flotilla::schemas {

// A small schema or record can ask for exponential work. The unit is the time that writing one byte of JSON takes.
class Budget {
 public:
  // Visiting one part of a schema.
  static constexpr size_t kStep = 32;

  explicit Budget(size_t units) : left_(units) {}
  static Budget ForRecords(size_t bytes) { return Budget(kDecodedBaseBytes + bytes * kDecodedGrowthMax); }

  // False from the first call that asks for too much.
  bool Spend(size_t units) {
    left_ -= std::min(units, left_);
    return left_ > 0;
  }
  size_t left() const { return left_; }

 private:
  size_t left_;
};

// What is wrong, and where. A recursive function returns `problem.Set(...)`, and its callers add to the path with `problem.In(...)`.
class Problem {
 public:
  Problem() = default;
  explicit Problem(std::string message) : message_(std::move(message)) {}

  bool Set(std::string message) {
    *this = Problem(std::move(message));
    return false;
  }
  // `step` is a field's name, or "[]" for the items of an array or a map.
  bool In(std::string_view step) {
    path_ = cli::Excerpt(step) + (path_.empty() || path_.front() == '[' ? "" : ".") + path_;
    return false;
  }
  // "field customer.tags[]: ..."
  std::string Text() const { return path_.empty() ? message_ : "field " + path_ + ": " + message_; }
  bool operator==(const Problem&) const = default;

 private:
  std::string path_;
  std::string message_;
};

inline constexpr char kTooDeep[] = "the values are nested too deeply";
inline constexpr char kTooLarge[] = "the JSON would be too large for a record of this size";
inline constexpr char kTooComplexToCheck[] = "the value takes too long to check against this schema";
inline constexpr char kTooComplexToCompare[] = "the schemas are too complex to compare";

// Of 16 bytes.
inline std::string UuidText(std::string_view bytes) {
  std::string text = ToHex(bytes);
  for (const size_t dash : {8, 13, 18, 23}) text.insert(dash, "-");
  return text;
}

// The shortest digits that read back as the same number. JSON has no NaN or infinity, so they become strings.
template <typename Number>
void AppendNumber(Number number, std::string& json) {
  if constexpr (std::is_floating_point_v<Number>) {
    if (!std::isfinite(number)) {
      json += std::isnan(number) ? R"("NaN")" : number > 0 ? R"("Infinity")" : R"("-Infinity")";
      return;
    }
  }
  char digits[32];
  json.append(digits, std::to_chars(digits, digits + sizeof digits, number).ptr);
}

}  // namespace flotilla::schemas
