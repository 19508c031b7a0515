#include "client/gateway/http/console_files.h"
