# Only programs that send HTTP requests link libcurl.
find_library(FLOTILLA_CURL curl REQUIRED) # libcurl4-openssl-dev
flotilla_library(flotilla_http_client SOURCES http_client.cc PUBLIC flotilla_base PRIVATE ${FLOTILLA_CURL})
