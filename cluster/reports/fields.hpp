// The fields of a JSON object: one list of them writes the object from variables, and reads it into
// them. What it reads may have any content: a value that is missing or has another type leaves its
// variable as it is.

#pragma once

#include <algorithm>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <type_traits>
#include <vector>

#include "base/json.hpp"
#include "node/rules/model.hpp"
#include "node/rules/reason.hpp"

namespace primgr {

// A struct has its fields in a function fields(Fields&, T&). An empty text is null.
class Fields {
 public:
  explicit Fields(Json& to) : to_(&to) { to = Json::object(); }
  explicit Fields(const Json& from) : from_(&from) {}

  bool writes() const { return to_ != nullptr; }

  template <class T>
  Fields& operator()(const char* key, T& value) {
    if (to_) (*to_)[key] = write(value);
    if (from_) read(at(*from_, key), value);
    return *this;
  }
  // An object with the fields that `its_fields` lists; null unless `is_there`.
  template <class F>
  Fields& object(const char* key, bool& is_there, F&& its_fields) {
    if (to_) {
      Json& object = (*to_)[key];
      if (!is_there) return *this;
      Fields all(object);
      its_fields(all);
    } else if (const Json& object = at(*from_, key); (is_there = object.is_object())) {
      Fields all(object);
      its_fields(all);
    }
    return *this;
  }
  template <class F>
  Fields& object(const char* key, F&& its_fields) {
    bool is_there = true;
    return this->object(key, is_there, std::forward<F>(its_fields));
  }
  // A value that is null unless `is_there`.
  template <class T>
  Fields& known(const char* key, bool& is_there, T& value) {
    if (to_) (*to_)[key] = is_there ? write(value) : Json();
    if (from_) is_there = read(at(*from_, key), value);
    return *this;
  }
  // A number that is null if it is zero.
  Fields& positive(const char* key, int& value) {
    bool is_there = value != 0;
    return known(key, is_there, value);
  }
  // A position in the WAL, as PostgreSQL writes it.
  Fields& position(const char* key, std::optional<Lsn>& value) {
    std::string text = value ? print_lsn(*value) : "";
    operator()(key, text);
    value = parse_lsn(text);
    return *this;
  }
  // A reason, and its cause beside it.
  Fields& reason(const char* key, const char* cause, Reason& value) {
    std::string text = value, word(to_string(value.cause()));
    operator()(key, text)(cause, word);
    if (from_) value = {text, parse_cause(word)};
    return *this;
  }
  // A text that is not null if it is empty.
  Fields& text(const char* key, std::string& value) {
    operator()(key, value);
    return value.empty() ? shown(key, value) : *this;
  }
  // What is only shown.
  Fields& shown(const char* key, Json value) {
    if (to_) (*to_)[key] = std::move(value);
    return *this;
  }

 private:
  template <class T>
  static Json write(T& value) {
    if constexpr (requires { value.has_value(); }) {
      return value ? write(*value) : Json();
    } else if constexpr (std::is_same_v<T, Time>) {
      return in_seconds(value);
    } else if constexpr (std::is_same_v<T, State>) {
      return to_string(value);
    } else if constexpr (std::is_base_of_v<std::string, T>) {
      return or_null(value);
    } else if constexpr (std::is_arithmetic_v<T>) {
      return value;
    } else if constexpr (requires { value.push_back(value.front()); }) {
      Json list = Json::array();
      for (auto& each : value) list.push_back(write(each));
      return list;
    } else {
      Json object;
      Fields all(object);
      fields(all, value);
      return object;
    }
  }

  // False: it is none of that type.
  template <class T>
  static bool read(const Json& json, T& value) {
    if constexpr (requires { value.has_value(); }) {
      typename T::value_type one{};
      const bool is_one = read(json, one);
      if (is_one) value = std::move(one);
      return is_one;
    } else if constexpr (std::is_same_v<T, bool>) {
      if (json.is_boolean()) value = json.get<bool>();
      return json.is_boolean();
    } else if constexpr (std::is_same_v<T, Time>) {
      if (json.is_number()) value = from_seconds(json.get<double>());
      return json.is_number();
    } else if constexpr (std::is_arithmetic_v<T>) {
      constexpr double least = std::is_signed_v<T> ? -1e9 : 0, most = sizeof(T) < 8 ? 1e9 : 1e15;
      if (json.is_number()) value = static_cast<T>(std::clamp(json.get<double>(), least, most));
      return json.is_number();
    } else if constexpr (std::is_same_v<T, State>) {
      const auto state = parse_state(json.is_string() ? json.get<std::string>() : "");
      value = state.value_or(value);
      return state.has_value();
    } else if constexpr (std::is_base_of_v<std::string, T>) {
      if (json.is_string()) value = printable(json.get<std::string>());
      return json.is_string();
    } else if constexpr (requires { value.push_back(value.front()); }) {
      for (const Json& each : json.is_array() ? json : Json::array()) {
        typename T::value_type one{};
        if (read(each, one)) value.push_back(std::move(one));
      }
      return json.is_array();
    } else {
      Fields all(json);
      if (json.is_object()) fields(all, value);
      return json.is_object();
    }
  }

  Json* to_ = nullptr;
  const Json* from_ = nullptr;
};

}  // namespace primgr
