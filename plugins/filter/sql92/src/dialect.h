// The variants of the one grammar.
#pragma once

namespace tenon::filter_sql92 {

enum class Dialect {
  k4,  ///< exactly RocketMQ 4.9, in behaviour and in messages
  k5,  ///< exactly RocketMQ 5.x, which reserves the words CONTAINS, STARTSWITH and ENDSWITH
  /// 4.9 with those three and LIKE. They are operators only between an operand and a string, so
  /// properties may have their names.
  kExtended,
  /// kExtended for values with types. A name is a path, such as items[0].`unit-price`. IN takes
  /// numbers too, and text behind the expression is an error.
  kDocument,
};

}  // namespace tenon::filter_sql92
