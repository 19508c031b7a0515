#include "client/gateway/http/record_routes.h"
