// For programs that include IsUtf8 from here.
#pragma once

#include "storage/base/utf8.h"

namespace flotilla::client {

using flotilla::IsUtf8;

}  // namespace flotilla::client
