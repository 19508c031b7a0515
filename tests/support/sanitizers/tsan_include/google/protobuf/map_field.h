// Under ThreadSanitizer, Protobuf's header adds members to MapFieldBase. Debian's libprotobuf was compiled without them, so reflection on
// a map field would read other members, and crash. This header stands before Protobuf's, and keeps the library's layout.
#pragma once
#pragma GCC system_header

#include <version>  // the standard library has to see the macro

#pragma push_macro("__SANITIZE_THREAD__")
#undef __SANITIZE_THREAD__
#include_next <google/protobuf/map_field.h>
#pragma pop_macro("__SANITIZE_THREAD__")
