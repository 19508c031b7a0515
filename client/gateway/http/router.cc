#include "client/gateway/http/router.h"
