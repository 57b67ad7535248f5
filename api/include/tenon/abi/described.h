/* Convenience for a plug-in in C that fills its own descriptor, because it has several interfaces or
 * other flags than those of stateless.h. Not part of the ABI; use the macro in exactly one file. */
#ifndef TENON_ABI_DESCRIBED_H
#define TENON_ABI_DESCRIBED_H

#include "tenon/abi/stateless.h"

/* Factory and entry of a file with one plug-in, whose instances come from
 * tenon_status make(const tenon_host* host, const tenon_plugin** out, tenon_error* err). */
#define TENON_DESCRIBED_PLUGIN(description, make)                                             \
  static const tenon_descriptor* tenon_described_at(uint32_t index) TENON_NOEXCEPT {          \
    return index == 0 ? &(description) : NULL;                                                \
  }                                                                                           \
  static tenon_status tenon_described_create(                                                 \
      const char* wanted, const tenon_host* host, const tenon_plugin** out, tenon_error* err) \
      TENON_NOEXCEPT {                                                                        \
    return strcmp(wanted, (description).id) == 0                                              \
               ? make(host, out, err)                                                         \
               : tenon_fail(err, TENON_NOT_FOUND, "unknown plug-in id");                      \
  }                                                                                           \
  static const void* tenon_described_factory(const char* wanted) TENON_NOEXCEPT {             \
    static const tenon_factory factory = {                                                    \
        sizeof factory, 0, tenon_stateless_one, tenon_described_at, tenon_described_create};  \
    return strcmp(wanted, TENON_FACTORY_IID) == 0 ? &factory : NULL;                          \
  }                                                                                           \
  const tenon_entry TENON_PLUGIN_ENTRY_SYMBOL = {TENON_ENTRY_MAGIC,                           \
                                                 sizeof(tenon_entry),                         \
                                                 TENON_ABI_MAJOR,                             \
                                                 TENON_ABI_MINOR,                             \
                                                 NULL,                                        \
                                                 NULL,                                        \
                                                 tenon_described_factory,                     \
                                                 NULL};

#endif
