#include "query.h"

#include "compile.h"

#include <boost/json/basic_parser_impl.hpp>

#include <charconv>
#include <cmath>
#include <string>

namespace tenon::filter_json {
namespace {

namespace json = boost::json;
using filter_sql92::Type;
using filter_sql92::Value;

/// Picks the values of some paths from the events of Boost.JSON's parser.
class Picker {
 public:
  using Text = json::string_view;
  using Status = boost::system::error_code;
  static constexpr std::size_t max_object_size = SIZE_MAX;
  static constexpr std::size_t max_array_size = SIZE_MAX;
  static constexpr std::size_t max_key_size = SIZE_MAX;
  static constexpr std::size_t max_string_size = SIZE_MAX;

  explicit Picker(const std::vector<Path>& paths)
      : paths_(paths),
        searches_(paths.size()),
        values_(paths.size()) {}

  /// One for each path. It is NULL if the document lacks that path.
  const Value* values() const { return values_.data(); }

  bool on_object_begin(Status&) { return open(Step::kMember); }
  bool on_array_begin(Status&) { return open(0); }
  bool on_object_end(std::size_t, Status&) { return close(); }
  bool on_array_end(std::size_t, Status&) { return close(); }

  bool on_key_part(Text part, std::size_t, Status&) { return keep(part); }
  bool on_key(Text last, std::size_t, Status&) {
    step_to(whole(last), Step::kMember);
    parts_.clear();
    return true;
  }
  bool on_string_part(Text part, std::size_t, Status&) { return keep(part); }
  bool on_string(Text last, std::size_t, Status&) { return take(Value::text(whole(last))); }

  bool on_number_part(Text part, Status&) { return keep(part); }
  bool on_int64(std::int64_t n, Text, Status&) { return take(Value::integer(Type::kLong, n)); }
  bool on_uint64(std::uint64_t n, Text, Status&) {
    return take(Value::floating(static_cast<double>(n)));
  }
  /// Trap: Boost's value may be off in its last bit, and would then differ from the same literal.
  bool on_double(double number, Text last, Status&) {
    const std::string_view digits = whole(last);
    std::from_chars(digits.data(), digits.data() + digits.size(), number);
    return take(Value::floating(number));
  }
  bool on_bool(bool truth, Status&) { return take(Value::boolean(truth)); }
  bool on_null(Status&) { return take(Value::null()); }

  static bool on_document_begin(Status&) { return true; }
  static bool on_document_end(Status&) { return true; }
  static bool on_comment_part(Text, Status&) { return true; }
  static bool on_comment(Text, Status&) { return true; }

 private:
  struct Search {
    std::size_t steps = 0;  ///< that its path shares with the way to the parser's position
    std::string text{};     ///< that its value points to
  };

  bool keep(Text part) {
    parts_.append(part.data(), part.size());
    return true;
  }
  std::string_view whole(std::string_view last) {
    return parts_.empty() ? last : std::string_view(parts_.append(last));
  }

  /// An object or an array is not NULL, but compares with nothing.
  bool open(std::size_t first_index) {
    take(Value::floating(std::nan("")));
    next_index_.push_back(first_index);
    return true;
  }
  bool close() {
    next_index_.pop_back();
    return true;
  }

  /// The parser moves to this member or element of the innermost container.
  void step_to(std::string_view name, std::size_t index) {
    const std::size_t level = next_index_.size() - 1;
    for (std::size_t i = 0; i < paths_.size(); ++i) {
      if (searches_[i].steps < level || paths_[i].size() <= level) {
        continue;
      }
      searches_[i].steps = level;
      if (const Step& step = paths_[i][level]; step.index == index && step.name == name) {
        ++searches_[i].steps;
        values_[i] = Value::null();  // of two members with one name, the last counts
      }
    }
  }

  bool take(const Value& value) {
    const std::size_t depth = next_index_.size();
    if (depth > 0 && next_index_.back() != Step::kMember) {
      step_to({}, next_index_.back()++);
    }
    for (std::size_t i = 0; i < paths_.size(); ++i) {
      if (Search& search = searches_[i]; search.steps == depth && paths_[i].size() == depth) {
        values_[i] =
            value.type == Type::kText ? Value::text(search.text.assign(value.str())) : value;
      }
    }
    parts_.clear();
    return true;
  }

  const std::vector<Path>& paths_;
  std::vector<Search> searches_;
  std::vector<Value> values_;
  std::vector<std::size_t> next_index_{};  ///< of each open array; Step::kMember for an object
  std::string parts_{};                    ///< a text with escapes comes in parts
};

}  // namespace

Query::Query(std::string_view text)
    : program_(filter_sql92::compile(text, filter_sql92::Dialect::kDocument, {})) {
  for (const std::string& name : program_.properties()) {
    paths_.push_back(path_of(name));
  }
}

Verdict Query::judge(std::string_view body, const BodyLimits& limits) const {
  if (body.size() > limits.bytes_max) {
    return Verdict::kTooLarge;
  }
  constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";
  body.remove_prefix(body.starts_with(kByteOrderMark) ? kByteOrderMark.size() : 0);

  json::parse_options options;
  options.max_depth = limits.depth_max;
  json::basic_parser<Picker> parser(options, paths_);
  Picker::Status error;
  const std::size_t read = parser.write_some(false, body.data(), body.size(), error);
  if (error || read < body.size()) {
    return error == json::error::too_deep ? Verdict::kTooDeep : Verdict::kNotJson;
  }
  const filter_sql92::Outcome outcome = program_.evaluate(parser.handler().values());
  return outcome == filter_sql92::Outcome::kTrue ? Verdict::kYes : Verdict::kNo;
}

}  // namespace tenon::filter_json
