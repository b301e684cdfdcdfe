#include "cli/table.hpp"

#include <algorithm>
#include <numeric>

#include "base/text.hpp"

namespace primgr {

namespace {

using Column_Widths = std::vector<std::size_t>;

// The last column is not wrapped more narrowly than this.
constexpr std::size_t narrowest_last_column = 12;

Column_Widths natural_widths(const Table& table) {
  Column_Widths widths;
  for (const Table::Column& column : table.columns) widths.push_back(count_columns(column.heading));
  for (const Table::Row& row : table.rows) {
    for (std::size_t i = 0; i < row.size(); ++i) {
      widths[i] = std::max(widths[i], count_columns(row[i].text));
    }
  }
  return widths;
}

// Each column has a space on either side, and a bar stands between two columns.
std::size_t total_width(const Column_Widths& widths) {
  return std::accumulate(widths.begin(), widths.end(), 3 * widths.size() - 1);
}

// The widths with the last column narrowed as far as the terminal needs, and as its words allow.
Column_Widths narrowed_widths(const Table& table, std::size_t terminal_width) {
  Column_Widths widths = natural_widths(table);
  const std::size_t excess = std::max(total_width(widths), terminal_width) - terminal_width;
  const std::size_t narrowest = std::min(widths.back(), narrowest_last_column);
  widths.back() -= std::min(excess, widths.back() - narrowest);
  return widths;
}

void shorten_table(Table& table) {
  for (std::size_t i = table.columns.size(); i-- > 1;) {
    const auto is_empty = [i](const Table::Row& row) { return row[i].text.empty(); };
    if (std::ranges::all_of(table.rows, is_empty)) table.remove_column(table.columns[i].heading);
  }
  for (Table::Column& column : table.columns) {
    if (!column.short_heading.empty()) column.heading = column.short_heading;
  }
}

// Returns the headings of the omitted columns.
std::vector<std::string> omit_columns(Table& table, std::size_t terminal_width) {
  std::vector<std::string> omitted;
  while (total_width(narrowed_widths(table, terminal_width)) > terminal_width) {
    const Table::Column& next =
        *std::ranges::max_element(table.columns, {}, &Table::Column::expendable);
    if (next.expendable == 0) break;
    omitted.push_back(next.heading);
    table.remove_column(omitted.back());
  }
  return omitted;
}

std::string print_table_line(const Table::Row& row, const Column_Widths& widths,
                             const Terminal& terminal) {
  std::string line;
  for (std::size_t i = 0; i < row.size(); ++i) {
    line += (i == 0 ? " " : " | ") + terminal.paint(row[i].text, row[i].colour);
    if (i + 1 < row.size()) line.append(widths[i] - count_columns(row[i].text), ' ');
  }
  return line.erase(line.find_last_not_of(' ') + 1) + "\n";
}

// The rest of a wrapped cell follows in rows that are otherwise empty.
std::string print_table_row(Table::Row row, const Column_Widths& widths, const Terminal& terminal) {
  const Table::Cell last = row.back();
  std::vector<std::string> parts = split(Terminal{widths.back()}.paragraph("", last.text, 0), '\n');
  parts.pop_back();
  std::string text;
  for (const std::string& part : parts) {
    row.back() = {part, last.colour};
    text += print_table_line(row, widths, terminal);
    std::ranges::fill(row, Table::Cell(""));
  }
  return text;
}

std::string print_with_widths(const Table& table, const Column_Widths& widths,
                              const Terminal& terminal) {
  Table::Row headings;
  std::vector<std::string> rules;
  for (std::size_t i = 0; i < widths.size(); ++i) {
    headings.emplace_back(table.columns[i].heading);
    rules.emplace_back(widths[i] + 2, '-');
  }
  std::string text = print_table_row(headings, widths, terminal) + joined(rules, "+") + "\n";
  for (const Table::Row& row : table.rows) text += print_table_row(row, widths, terminal);
  return text;
}

}  // namespace

void Table::remove_column(const std::string& heading) {
  const auto column = std::ranges::find(columns, heading, &Column::heading);
  if (column == columns.end()) return;
  const auto index = column - columns.begin();
  for (Row& row : rows) row.erase(row.begin() + index);
  columns.erase(column);
}

std::string Table::print(const Terminal& terminal) const {
  const Column_Widths widths = natural_widths(*this);
  if (terminal.width == 0 || total_width(widths) <= terminal.width) {
    return print_with_widths(*this, widths, terminal);
  }
  Table narrow = *this;
  shorten_table(narrow);
  const std::vector<std::string> omitted = omit_columns(narrow, terminal.width);
  const std::string text =
      print_with_widths(narrow, narrowed_widths(narrow, terminal.width), terminal);
  if (omitted.empty()) return text;
  return text + terminal.paragraph(
                    " ", "(Columns that need a wider terminal: " + joined(omitted) + ")", 2);
}

}  // namespace primgr
