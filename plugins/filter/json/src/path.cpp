#include "path.h"

#include "tenon/base/check.h"

namespace tenon::filter_json {
namespace {

/// Takes an opening mark, a text and the closing mark off the front. @return the text
std::string take_enclosed(std::string_view& rest, char closing) {
  const std::size_t end = rest.find(closing, 1);
  TENON_CHECK(end != std::string_view::npos, "the grammar has accepted an unfinished path");
  std::string text(rest.substr(1, end - 1));
  rest.remove_prefix(end + 1);
  return text;
}

}  // namespace

Path path_of(std::string_view name) {
  Path path;
  while (!name.empty()) {
    Step& step = path.emplace_back();
    if (name.starts_with('[')) {
      step.index = std::stoul(take_enclosed(name, ']'));
    } else if (name.starts_with('`')) {
      step.name = take_enclosed(name, '`');
      while (name.starts_with('`')) {  // two stand for one
        step.name.append(1, '`').append(take_enclosed(name, '`'));
      }
    } else {
      step.name = name.substr(0, name.find_first_of(".["));
      name.remove_prefix(step.name.size());
    }
    name.remove_prefix(name.starts_with('.') ? 1 : 0);
  }
  return path;
}

}  // namespace tenon::filter_json
