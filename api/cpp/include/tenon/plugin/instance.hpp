// Instance boilerplate: turns a class into the tables of the ABI. Every function is a thunk that
// stops exceptions. Authors use plugin.hpp and do not call this directly.
#pragma once

#include "tenon/abi/entry.h"
#include "tenon/plugin/host.hpp"
#include "tenon/plugin/views.hpp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <memory>
#include <new>
#include <optional>
#include <string_view>
#include <tuple>
#include <type_traits>

namespace tenon::plugin {

/// What a plug-in class says about itself: `static constexpr tenon::plugin::About kAbout{...};`
struct About {
  const char* id = nullptr;
  const char* version = nullptr;
  const char* name = nullptr;
  const char* vendor = nullptr;
  const char* url = nullptr;
  const char* doc = nullptr;
  std::uint32_t flags = 0;  ///< TENON_PLUGIN_...
};

/// One entry of `static constexpr tenon_config_key kKeys[] = {key(...), ...};`
constexpr tenon_config_key key(const char* name,
                               std::uint32_t type,
                               const char* default_text,
                               const char* doc,
                               std::uint32_t flags = 0) noexcept {
  return {sizeof(tenon_config_key), type, name, default_text, doc, flags, 0};
}

/// `using Interfaces = tenon::plugin::Offers<tenon::plugin::Storage>;`
template <class... Interface>
struct Offers {};

namespace detail {

/// Memory of one instance; its address is `self` of every interface. The object exists between init
/// and destroy.
template <class T>
struct Holder {
  explicit Holder(const tenon_host* raw) noexcept
      : host(raw) {}
  tenon_plugin table{};
  Host host;
  std::optional<T> object;
};

inline tenon_error* error_argument() noexcept {
  return nullptr;
}
template <class First, class... Rest>
tenon_error* error_argument(First first, Rest... rest) noexcept {
  if constexpr (std::is_same_v<First, tenon_error*>) {
    return first;
  } else {
    return error_argument(rest...);
  }
}

/// Inside a catch block: tells the host that a function has failed.
inline void report_exception(const Host& host, const char* function) noexcept {
  ErrorText reason;
  fail_current_exception(reason.raw());
  host.failed(function, reason.text());
}

/// Inside a catch block of a function that returns a status. A Failure such as TENON_DENIED is the
/// function's answer, so it is not reported.
inline tenon_status status_of_exception(const Host& host,
                                        const char* function,
                                        tenon_error* err) noexcept {
  ErrorText reason;
  const tenon_status status = fail_current_exception(err != nullptr ? err : reason.raw());
  if (status == TENON_INTERNAL || status == TENON_NOMEM) {
    report_exception(host, function);
  } else if (err == nullptr) {
    host.error("the plug-in refuses a call", {{"function", function}, {"reason", reason.text()}});
  }
  return status;
}

/// Runs a function without a result, and reports what it throws.
template <class F>
void guarded(const Host& host, const char* function, F&& call) noexcept {
  try {
    call();
  } catch (...) {
    report_exception(host, function);
  }
}

/// Runs a step of the life cycle. Whoever has asked for the step is told of its failure.
template <class F>
tenon_status guarded_step(tenon_error* err, F&& call) noexcept {
  try {
    return call();
  } catch (...) {
    return fail_current_exception(err);
  }
}

/// A string literal as a template argument.
template <std::size_t kBytes>
struct FunctionName {
  constexpr explicit FunctionName(const char (&literal)[kBytes]) noexcept {
    for (std::size_t i = 0; i < kBytes; ++i) {
      letters[i] = literal[i];
    }
  }
  char letters[kBytes] = {};
};

/// The C function for a member function whose parameters are those of the ABI without `self`.
/// After an exception, Fallback::answer gets the same arguments and answers in its place.
template <class T, class Signature>
struct Bind;
template <class T, class C, class R, class... A>
struct Bind<T, R (C::*)(A...)> {
  template <auto kMethod, auto kName, class Fallback>
  static R call(void* self, A... a) noexcept {
    auto& holder = *static_cast<Holder<T>*>(self);
    try {
      return (static_cast<C&>(*holder.object).*kMethod)(a...);
    } catch (...) {
      if constexpr (!std::is_void_v<Fallback>) {
        report_exception(holder.host, kName.letters);
        return Fallback::answer(a...);
      } else if constexpr (std::is_void_v<R>) {
        report_exception(holder.host, kName.letters);
      } else {
        static_assert(std::is_same_v<R, tenon_status>,
                      "the result type differs from the ABI's, or needs a fallback");
        return status_of_exception(holder.host, kName.letters, error_argument(a...));
      }
    }
  }
};
template <class T, class C, class R, class... A>
struct Bind<T, R (C::*)(A...) const> : Bind<T, R (C::*)(A...)> {};
template <class T, class C, class R, class... A>
struct Bind<T, R (C::*)(A...) noexcept> : Bind<T, R (C::*)(A...)> {};
template <class T, class C, class R, class... A>
struct Bind<T, R (C::*)(A...) const noexcept> : Bind<T, R (C::*)(A...)> {};

template <class T, auto kMethod, auto kName, class Fallback = void>
inline constexpr auto kThunk = &Bind<T, decltype(kMethod)>::template call<kMethod, kName, Fallback>;

template <class T>
struct InterfacesOf;
template <class... I>
struct InterfacesOf<Offers<I...>> {
  static constexpr std::array<const char*, sizeof...(I) + 1> kIds{I::kIid..., nullptr};
  template <class T>
  static const void* find(std::string_view iid) noexcept {
    const void* found = nullptr;
    ((found == nullptr && iid == I::kIid ? void(found = &kTable<T, I>) : void()), ...);
    return found;
  }
  template <class T, class Interface>
  static constexpr auto kTable = Interface::template table<T>();
};

template <class T>
struct Instance {
  using Self = Holder<T>;

  static tenon_status init(void* self, tenon_error* err) noexcept {
    auto& h = *static_cast<Self*>(self);
    return guarded_step(err, [&] {
      h.host.fetch();
      h.object.emplace(h.host);
      return tenon_status{TENON_OK};
    });
  }
  static tenon_status activate(void* self, tenon_error* err) noexcept {
    auto& h = *static_cast<Self*>(self);
    return guarded_step(err, [&] {
      if constexpr (requires(T& t) { t.activate(); }) {
        h.object->activate();
      }
      return tenon_status{TENON_OK};
    });
  }
  static void deactivate(void* self) noexcept {
    auto& h = *static_cast<Self*>(self);
    guarded(h.host, "deactivate", [&] {
      if constexpr (requires(T& t) { t.deactivate(); }) {
        h.object->deactivate();
      }
    });
  }
  static void destroy(void* self) noexcept { delete static_cast<Self*>(self); }
  static const void* get_interface(void* self, const char* iid) noexcept {
    if constexpr (requires(T& t) {
                    t.extra_interface(iid);
                  }) {  // interfaces that the glue does not know
      auto& h = *static_cast<Self*>(self);
      const void* found = nullptr;
      guarded(h.host, "extra_interface", [&] { found = h.object->extra_interface(iid); });
      if (found != nullptr) {
        return found;
      }
    }
    return InterfacesOf<typename T::Interfaces>::template find<T>(iid);
  }
  static tenon_status quiesce(void* self, tenon_token token, tenon_error* err) noexcept {
    auto& h = *static_cast<Self*>(self);
    return guarded_step(err, [&]() -> tenon_status { return h.object->quiesce(token); });
  }
  static tenon_status reconfigure(void* self, tenon_error* err) noexcept {
    auto& h = *static_cast<Self*>(self);
    return guarded_step(err, [&] {
      h.object->reconfigure();
      return tenon_status{TENON_OK};
    });
  }
  static void status(void* self, const tenon_sink* out) noexcept {
    auto& h = *static_cast<Self*>(self);
    guarded(h.host, "status", [&] { h.object->status(*out); });
  }

  static constexpr void fill(tenon_plugin& p) noexcept {
    p.size = sizeof p;
    p.init = init;
    p.activate = activate;
    p.deactivate = deactivate;
    p.destroy = destroy;
    p.get_interface = get_interface;
    if constexpr (requires(T& t, tenon_token k) { t.quiesce(k); }) {
      p.quiesce = quiesce;
    }
    if constexpr (requires(T& t) { t.reconfigure(); }) {
      p.reconfigure = reconfigure;
    }
    if constexpr (requires(T& t, const tenon_sink& s) { t.status(s); }) {
      p.status = status;
    }
  }
};

template <class T>
constexpr tenon_descriptor descriptor_of() noexcept {
  constexpr About a = T::kAbout;
  static_assert(a.id != nullptr && a.version != nullptr, "kAbout needs id and version");
  tenon_descriptor d{sizeof(tenon_descriptor),
                     a.flags,
                     a.id,
                     a.name,
                     a.vendor,
                     a.version,
                     a.url,
                     a.doc,
                     InterfacesOf<typename T::Interfaces>::kIds.data(),
                     nullptr,
                     0,
                     0};
  if constexpr (requires { T::kKeys; }) {
    d.keys = T::kKeys;
    d.key_count = static_cast<std::uint32_t>(std::size(T::kKeys));
  }
  return d;
}

/// A host of these headers' ABI or a later one has every function of the services that it offers, so
/// the plug-in need not test for any.
inline tenon_status check_host(const tenon_host& host, tenon_error* err) noexcept {
  if (host.abi_minor >= TENON_ABI_MINOR) {
    return TENON_OK;
  }
  char reason[128] = {};
  static_cast<void>(
      std::snprintf(reason,
                    sizeof reason,
                    "built for ABI %d.%d, but the host has only %d.%d; upgrade the host",
                    TENON_ABI_MAJOR,
                    TENON_ABI_MINOR,
                    host.abi_major,
                    host.abi_minor));
  return tenon_fail(err, TENON_INCOMPATIBLE, reason);
}

/// The factory and the entry of a file that contains the plug-ins T...
template <class... T>
struct Module {
  static constexpr tenon_descriptor kDescriptors[] = {descriptor_of<T>()...};

  static std::uint32_t count() noexcept { return sizeof...(T); }
  static const tenon_descriptor* descriptor(std::uint32_t i) noexcept {
    return i < sizeof...(T) ? &kDescriptors[i] : nullptr;
  }
  template <class P>
  static tenon_status make(const tenon_host* host,
                           const tenon_plugin** out,
                           tenon_error* err) noexcept {
    if (const tenon_status status = check_host(*host, err); status < 0) {
      return status;
    }
    auto* h = new (std::nothrow) Holder<P>(host);
    if (h == nullptr) {
      return fail(err, TENON_NOMEM, "out of memory");
    }
    Instance<P>::fill(h->table);
    h->table.self = h;
    *out = &h->table;
    return TENON_OK;
  }
  static tenon_status create(const char* id,
                             const tenon_host* host,
                             const tenon_plugin** out,
                             tenon_error* err) noexcept {
    tenon_status status = TENON_NOT_FOUND;
    const std::string_view wanted = id;
    ((wanted == T::kAbout.id ? void(status = make<T>(host, out, err)) : void()), ...);
    return status == TENON_NOT_FOUND ? fail(err, status, "unknown plug-in id") : status;
  }
  static constexpr tenon_factory kFactory{sizeof(tenon_factory), 0, count, descriptor, create};
  static const void* get_factory(const char* id) noexcept {
    return std::string_view(id) == TENON_FACTORY_IID ? &kFactory : nullptr;
  }
  static constexpr tenon_entry entry() noexcept {
    return {TENON_ENTRY_MAGIC,
            sizeof(tenon_entry),
            TENON_ABI_MAJOR,
            TENON_ABI_MINOR,
            nullptr,
            nullptr,
            get_factory,
            "g++ or clang " __VERSION__};
  }
};

}  // namespace detail
}  // namespace tenon::plugin
