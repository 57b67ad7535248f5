// What the commands of the tool share: options of the program, and how results and failures are
// shown.
#pragma once

#include "remote/access.h"
#include "report/json.h"
#include "report/output.h"
#include "report/times.h"
#include "support/exit_code.h"
#include "support/stop_signal.h"

#include "tenon/sdk/client.h"
#include "tenon/sdk/result.h"

#include <CLI/CLI.hpp>

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

namespace tenon::app {

/// Filled by the command line. Thread: main.
struct Context {
  StopSignal& stop;            ///< Ctrl-C; signals are blocked from the start of the program
  Access access{};             ///< empty in the commands that call no server
  bool json = false;           ///< results as JSON on standard output
  bool verbose = false;        ///< log lines on standard error
  std::function<int()> run{};  ///< the chosen command
};

/// Each adds its command with options and help; the command sets Context::run.
void add_dev(CLI::App& app, Context& context);
void add_topic(CLI::App& app, Context& context);
void add_group(CLI::App& app, Context& context);
void add_send(CLI::App& app, Context& context);
void add_consume(CLI::App& app, Context& context);
void add_peek(CLI::App& app, Context& context);
void add_dlq(CLI::App& app, Context& context);
void add_cluster(CLI::App& app, Context& context);
void add_query(CLI::App& app, Context& context);
void add_bench(CLI::App& app, Context& context);
void add_plugin(CLI::App& app, Context& context);
void add_config(CLI::App& app, Context& context);
void add_store(CLI::App& app, Context& context);

/// Says what failed: on standard error, with --json also as {"error":…} on standard output.
/// @return kExitFailed, or the code given
int failed(const Context& context, std::string_view text, int exit_code = kExitFailed);
int failed(const Context& context, const sdk::Error& error);

/// A client of the name servers, with the account and the TLS settings of the command line.
sdk::Result<sdk::Client> connect(const Context& context, sdk::ClientOptions options = {});

/// Makes `run` the work of a command. It may throw sdk::ResultError, which is reported by failed().
template <class Options, class Run>
void set_run(CLI::App& command, Context& context, std::shared_ptr<Options> options, Run run) {
  command.callback([&context, options, run] {
    context.run = [&context, options, run] { return run(context, *options); };
  });
}

/// "12.3 MB/s", "4.5 ms": three significant digits.
std::string three_digits(double value);
std::string size_text(std::uint64_t bytes);  ///< "12.3 MiB"

/// CLI11 check for "250ms", "30s", "5m".
std::string check_duration(const std::string& text);
std::chrono::milliseconds duration_of(const std::string& text);  ///< of a checked text

}  // namespace tenon::app
