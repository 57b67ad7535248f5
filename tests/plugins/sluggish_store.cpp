// A wrapper that gives the log in pieces of `piece_bytes`, and takes a second to become the master's.
#include "tenon/plugin.hpp"

#include <algorithm>
#include <chrono>
#include <thread>

namespace {

namespace plugin = tenon::plugin;

class SluggishStore {
 public:
  static constexpr plugin::About kAbout{.id = "test.sluggish", .version = "1.0.0"};
  static constexpr tenon_config_key kKeys[] = {
      plugin::key("piece_bytes", TENON_TYPE_INT, "4096", "the longest result of read_log")};
  static constexpr std::uint32_t kWrapperCaps = TENON_WRAPPER_PACKED_BATCHES;
  using Interfaces = plugin::Offers<plugin::StorageWrapper>;

  explicit SluggishStore(plugin::Host& host)
      : piece_bytes_(
            static_cast<std::uint32_t>(host.config().get("piece_bytes", std::int64_t{4096}))) {}

  tenon_status bind(const tenon_storage* inner, void* self, tenon_error* /*err*/) {
    tenon_adopt(&inner_, sizeof inner_, inner);
    self_ = self;
    return TENON_OK;
  }
  tenon_status set_role(std::uint32_t role) {
    if (role == TENON_ROLE_MASTER) {
      std::this_thread::sleep_for(std::chrono::seconds(1));
    }
    return inner_.set_role(self_, role);
  }
  tenon_status read_log(std::uint64_t phys,
                        std::uint32_t max_bytes,
                        std::uint32_t flags,
                        tenon_view* out,
                        tenon_hold* hold,
                        tenon_error* err) {
    return inner_.read_log(self_, phys, std::min(max_bytes, piece_bytes_), flags, out, hold, err);
  }

 private:
  const std::uint32_t piece_bytes_;
  tenon_storage inner_{};
  void* self_ = nullptr;
};

}  // namespace

TENON_PLUGINS(SluggishStore);
