#include "tests/fuzz/schema_fuzz.h"

FLOTILLA_FUZZ(input) { flotilla::schemas::FuzzFormat(flotilla::schemas::Format::kJson, input); }
