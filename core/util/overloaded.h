// One visitor of a variant from several lambdas.
#pragma once

#include <concepts>

namespace capstan {

template <class... Fs>
struct Overloaded : Fs... {
  using Fs::operator()...;
};
template <class... Fs>
Overloaded(Fs...) -> Overloaded<Fs...>;

template <class T, class... Types>
concept OneOf = (std::same_as<T, Types> || ...);

}  // namespace capstan
