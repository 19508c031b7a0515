#include "client/gateway/http/errors.h"
