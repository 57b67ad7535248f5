#include "tenon/kit/scaffold.h"

#include <boost/algorithm/string/replace.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <cerrno>
#include <fstream>
#include <iomanip>
#include <sstream>
#include <utility>

namespace tenon::kit {
namespace {

/// Name and text of each file in templates/.
constexpr std::pair<std::string_view, std::string_view> kTemplates[] = {
#include "templates.inc"
};

/// Without the lines that mark what the manual quotes.
Result<std::string> template_text(const std::string& name) {
  const auto* found = std::find_if(
      std::begin(kTemplates), std::end(kTemplates), [&](const auto& t) { return t.first == name; });
  if (found == std::end(kTemplates)) {
    return Error{Errc::kInvalid, "there is no template " + name};
  }
  std::istringstream in{std::string(found->second)};
  std::string out;
  for (std::string line; std::getline(in, line);) {
    if (line.find("plug-in]") == std::string::npos && !line.ends_with("test]")) {
      out.append(line).append(1, '\n');
    }
  }
  return out;
}

Result<std::string> id_of(const std::string& name) {
  std::string id;
  for (const char c : name) {
    id += c == '_' ? '-' : static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  }
  if (id.empty() || id.size() > 64 || id[0] == '.' || id[0] == '-' ||
      id.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-") != std::string::npos) {
    return Error{
        Errc::kInvalid,
        fmt::format(
            "\"{}\" cannot be the id of a plug-in: use up to 64 letters, digits, '.' and '-', "
            "beginning with a letter or digit, as in org.example.audit",
            name)};
  }
  if (id.starts_with("tenon.")) {
    return Error{Errc::kInvalid,
                 "ids that begin with \"tenon.\" are those of the bundled plug-ins"};
  }
  return id;
}

/// The crate of this program's installation, as a string of TOML.
Result<std::string> quoted_crate_directory() {
  std::error_code error;
  const std::filesystem::path program = std::filesystem::read_symlink("/proc/self/exe", error);
  const auto crate = (program.parent_path() / TENON_RUST_CRATE_FROM_BIN).lexically_normal();
  if (!std::filesystem::exists(crate / "Cargo.toml", error)) {
    return Error{Errc::kNotFound,
                 fmt::format("the Rust crate is not in {}; install Tenon's development files, on "
                             "Debian the package libtenon-dev",
                             crate.string())};
  }
  std::ostringstream text;
  text << std::quoted(crate.string());
  return text.str();
}

Result<> check_rust_kind(std::string_view kind) {
  std::string kinds;
  for (const std::string_view known : kKinds) {
    if (template_text(fmt::format("{}.rs", known)).has_value()) {
      if (known == kind) {
        return ok();
      }
      kinds.append(kinds.empty() ? "" : ", ").append(known);
    }
  }
  return Error{
      Errc::kInvalid,
      fmt::format("there is no {} template in Rust, only {}; use --lang c or cpp", kind, kinds)};
}

}  // namespace

Result<Scaffold> write_scaffold(const std::filesystem::path& directory,
                                std::string_view kind,
                                std::string_view language) {
  namespace fs = std::filesystem;
  const fs::path normal = fs::absolute(directory).lexically_normal();
  Scaffold made;
  TENON_TRY(made.id,
            id_of((normal.has_filename() ? normal : normal.parent_path()).filename().string()));
  std::string name = made.id;  // as tenon_add_plugin() derives it
  std::replace_if(name.begin(), name.end(), [](char c) { return c == '.' || c == '-'; }, '_');

  const std::string source = fmt::format("plugin.{}", language);
  std::vector<std::pair<std::string, std::string>> files{
      {source, fmt::format("{}.{}", kind, language)},
      {"test.cpp", fmt::format("{}-test.cpp", kind)},
      {"CMakeLists.txt", "CMakeLists.txt.in"}};
  std::string crate;
  if (language == "rust") {
    TENON_TRY(check_rust_kind(kind));
    TENON_TRY(crate, quoted_crate_directory());
    files = {{"src/lib.rs", fmt::format("{}.rs", kind)},
             {"Cargo.toml", "Cargo.toml.in"},
             {"test.cpp", fmt::format("{}-test.cpp", kind)},
             {"CMakeLists.txt", "CMakeLists-rust.txt.in"}};
  }
  // tenon::testing runs no broker group, so there the kit is the only test.
  const bool has_test = kind != "replication";
  std::erase_if(files, [&](const auto& file) { return !has_test && file.first == "test.cpp"; });
  for (auto& file : files) {
    std::string& text = file.second;
    TENON_TRY(text, template_text(text));
    if (!has_test && file.first == "CMakeLists.txt") {
      text.erase(text.find("\nadd_executable"));
    }
    boost::replace_all(text, "org.example.template", made.id);
    boost::replace_all(text, "@ID@", made.id);
    boost::replace_all(text, "@NAME@", name);
    boost::replace_all(text, "@SOURCE@", source);
    boost::replace_all(text, "@TARGET@", "tenon_plugin_" + name);
    boost::replace_all(text, "@CRATE@", crate);
  }

  std::error_code error;
  if (fs::exists(normal, error) &&
      !(fs::is_directory(normal, error) && fs::is_empty(normal, error))) {
    return Error{Errc::kConflict,
                 fmt::format("{} exists already; choose another name", directory.string())};
  }
  for (const auto& [file, text] : files) {
    if (fs::create_directories((normal / file).parent_path(), error); error) {
      return os_error("create " + directory.string(), error.value());
    }
    std::ofstream out(made.files.emplace_back(directory / file));
    if (!(out << text).flush()) {
      return os_error("write " + made.files.back().string(), errno);
    }
  }
  return made;
}

}  // namespace tenon::kit
