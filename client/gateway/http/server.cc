#include "client/gateway/http/server.h"
