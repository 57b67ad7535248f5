// A feature that stands in for others, and prints their checkpoints as the broker restores them.
#include <cstdint>
#include <iostream>
#include <sstream>
#include <string>
#include <tenon/plugin.hpp>
#include <vector>

namespace plugin = tenon::plugin;

namespace {

class Printer {
 public:
  static constexpr plugin::About kAbout{
      .id = "org.example.print-checkpoints", .version = "1.0.0", .doc = "prints checkpoints"};
  static constexpr tenon_config_key kKeys[] = {
      plugin::key("kinds", TENON_TYPE_STRING, "", "names, each with its number of values")};
  using Interfaces = plugin::Offers<plugin::Feature>;

  explicit Printer(plugin::Host& host)
      : kinds_(host.config().get("kinds", "")) {}

  tenon_status attach(const tenon_host_feature* broker, tenon_error*) {
    tenon_adopt(&broker_, sizeof broker_, broker);
    std::istringstream kinds(kinds_);
    std::string name;
    for (std::uint32_t count = 0; kinds >> name >> count;) {
      broker_.declare_checkpoint(broker_.ctx, plugin::str(names_.emplace_back(name)), count, 0);
    }
    return TENON_OK;
  }

  tenon_status lead(std::uint64_t, std::uint64_t, tenon_error*) const {
    std::ostringstream out;
    for (const std::string& name : names_) {
      tenon_checkpoint found{};
      found.size = sizeof found;
      found.name = plugin::str(name);
      if (broker_.restore(broker_.ctx, TENON_RESTORE_START, &found) >= 0) {
        out << "restored " << name << ' ' << found.phys << ' ' << found.sum;
        for (std::uint32_t i = 0; i < found.count; ++i) {
          out << ' ' << found.values[i];
        }
        out << '\n';
      }
    }
    std::cerr << out.str();
    return TENON_OK;
  }

  void resign() const {}

 private:
  std::string kinds_;
  std::vector<std::string> names_;
  tenon_host_feature broker_{};
};

}  // namespace

TENON_PLUGINS(Printer);
