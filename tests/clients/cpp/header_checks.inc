// The vocabulary of golden/headers.txt. A check compiles as long as the use of a declaration that it stands for compiles.
#include <string_view>
#include <type_traits>
#include <utility>

// An argument for a parameter of type T. A copyable value is passed as a const lvalue, which `T&&` and `T&` do not accept.
template <typename T>
std::conditional_t<!std::is_reference_v<T> && std::is_copy_constructible_v<T>, const T&, T&&> Arg();

// A result may change between a value and a reference. A function that returned nothing may return anything.
template <typename Now, typename Released>
constexpr bool kCompatibleResult = std::is_void_v<Released> || std::is_same_v<Now, Released> ||
    (std::is_same_v<std::remove_cvref_t<Now>, std::remove_cvref_t<Released>> && std::is_convertible_v<Now, Released>);

#define CALL(call, ...) static_assert(kCompatibleResult<decltype(call), __VA_ARGS__>)
#define VALUE(name, ...) static_assert(std::is_same_v<std::decay_t<decltype(name)>, std::decay_t<__VA_ARGS__>>)
#define FIELD(name, ...) static_assert(std::is_same_v<decltype(name), __VA_ARGS__>)
#define ALIAS(name, ...) static_assert(std::is_same_v<name, __VA_ARGS__>)
#define CONSTANT(name, ...) VALUE(name, __VA_ARGS__); constexpr auto kCopy = name
#define IS(trait, ...) static_assert(std::is_##trait##_v<__VA_ARGS__>)
#define QUOTE(...) #__VA_ARGS__
#define MACRO(...) static_assert(std::string_view(#__VA_ARGS__) != QUOTE(__VA_ARGS__), "the macro is not defined")
