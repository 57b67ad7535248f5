// --generate man|bash|zsh, for every program.
#pragma once

#include "support/manual.h"

#include "tenon/base/text.h"

#include <CLI/CLI.hpp>

#include <string>
#include <utility>

namespace tenon::app {

inline OptionDoc document(const CLI::Option& option) {
  OptionDoc out{.names = split_list(option.get_name(false, true), ","),
                .help = option.get_description(),
                .default_value = option.get_default_str(),
                .required = option.get_required()};
  if (option.get_expected_min() > 0) {
    const std::string type = option.get_type_name();  // "INT:POSITIVE", "TEXT:{first,last}"
    out.value = type.substr(0, type.find(':'));
    if (const std::size_t set = type.find('{'); set != std::string::npos) {
      out.choices = split_list(type.substr(set), "{,}");
    }
  }
  return out;
}

inline CommandDoc document(const CLI::App& command) {
  CommandDoc out{.name = command.get_name(), .help = command.get_description()};
  for (const CLI::Option* option : command.get_options()) {
    // Every command has --help; it is told once.
    if (option != command.get_help_ptr() || command.get_parent() == nullptr) {
      (option->nonpositional() ? out.options : out.arguments).push_back(document(*option));
    }
  }
  for (const CLI::App* below : command.get_subcommands(nullptr)) {
    out.commands.push_back(document(*below));
  }
  return out;
}

/// It ends the parsing as --version does, so that nothing else is required.
inline void add_generate_option(CLI::App& program) {
  const auto generate = [&program](const std::string& what) {
    const auto write = what == "man" ? man_page : what == "bash" ? bash_completion : zsh_completion;
    throw CLI::CallForVersion(write(document(program)), 0);
  };
  program
      .add_option_function<std::string>(
          "--generate", generate, "Print the man page, or the completion script for a shell")
      ->check(CLI::IsMember({"man", "bash", "zsh"}));
}

}  // namespace tenon::app
