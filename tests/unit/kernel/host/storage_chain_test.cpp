#include "tenon/host/storage_chain.h"

#include "host_test.h"

#include <doctest/doctest.h>

namespace {

struct PlainWrapper {
  static constexpr tenon::plugin::About kAbout{.id = "test.plain", .version = "1.0.0"};
  using Interfaces = tenon::plugin::Offers<tenon::plugin::StorageWrapper>;
  explicit PlainWrapper(tenon::plugin::Host& /*host*/) {}
  tenon_status bind(const tenon_storage* /*inner*/, void* /*self*/, tenon_error* /*err*/) {
    return TENON_OK;
  }
};

struct AppendingWrapper {
  static constexpr tenon::plugin::About kAbout{.id = "test.appending", .version = "1.0.0"};
  using Interfaces = tenon::plugin::Offers<tenon::plugin::StorageWrapper>;
  explicit AppendingWrapper(tenon::plugin::Host& /*host*/) {}
  tenon_status bind(const tenon_storage* /*inner*/, void* /*self*/, tenon_error* /*err*/) {
    return TENON_OK;
  }
  tenon_status append(const tenon_record*,
                      std::size_t,
                      std::size_t,
                      tenon_append_result*,
                      std::size_t,
                      tenon_error*) {
    return TENON_OK;
  }
};

struct OffsetWrapper : AppendingWrapper {
  static constexpr tenon::plugin::About kAbout{.id = "test.offsets", .version = "1.0.0"};
  static constexpr std::uint32_t kWrapperCaps = TENON_STORAGE_AT_OFFSET;
  using AppendingWrapper::AppendingWrapper;
};

constinit const tenon_entry kWrappersEntry =
    tenon::plugin::detail::Module<PlainWrapper, AppendingWrapper, OffsetWrapper>::entry();

}  // namespace

TEST_CASE("no batch is surveyed below a wrapper that appends and knows nothing of surveys") {
  const auto registry = test::make_registry();
  REQUIRE(registry->add_static(&kWrappersEntry));
  const auto plain = registry->create("test.plain", {}).value();
  const auto appending = registry->create("test.appending", {}).value();
  REQUIRE(plain->init());
  REQUIRE(appending->init());
  tenon::host::Interface<tenon_storage> storage;
  storage.table.survey_batch = [](void*, tenon_record*, void*, std::size_t) noexcept {};
  tenon::host::StorageChain chain(storage);
  REQUIRE(chain.wrap(*plain));
  CHECK((chain.outermost()->survey_batch != nullptr));
  REQUIRE(chain.wrap(*appending));
  CHECK((chain.outermost()->survey_batch == nullptr));
}

TEST_CASE("a wrapper that appends hides appends at an offset, unless it knows them") {
  const auto registry = test::make_registry();
  REQUIRE(registry->add_static(&kWrappersEntry));
  std::vector<std::shared_ptr<tenon::host::Instance>> wrappers;
  tenon::host::Interface<tenon_storage> storage;
  storage.table.caps = TENON_STORAGE_AT_OFFSET;
  tenon::host::StorageChain chain(storage);
  const auto caps_behind = [&](const char* id) {
    REQUIRE(wrappers.emplace_back(registry->create(id, {}).value())->init());
    REQUIRE(chain.wrap(*wrappers.back()));
    return chain.outermost()->caps;
  };
  CHECK(caps_behind("test.plain") == TENON_STORAGE_AT_OFFSET);
  CHECK(caps_behind("test.offsets") == TENON_STORAGE_AT_OFFSET);
  CHECK(caps_behind("test.appending") == 0);
  CHECK(caps_behind("test.offsets") == 0);
}
