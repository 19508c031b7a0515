#include "client/gateway/http/backend.h"
