// A table in the style of psql that fits the terminal.

#pragma once

#include <string>
#include <utility>
#include <vector>

#include "cli/terminal.hpp"

namespace primgr {

struct Table {
  struct Column {
    std::string heading;
    // If the table is too wide, the columns with the highest number are omitted first. 0: never.
    int expendable = 0;
    std::string short_heading = {};  // for a table that is too wide; empty: the same
  };
  struct Cell {
    Cell(const char* words) : text(words) {}
    Cell(std::string words, Colour with = Colour::none) : text(std::move(words)), colour(with) {}

    std::string text;
    Colour colour = Colour::none;
  };
  using Row = std::vector<Cell>;  // a cell for each column

  // Removes the column with that heading.
  void remove_column(const std::string& heading);

  // A table that is too wide for the terminal gets its short headings, and loses its empty columns.
  // Then its last column is wrapped. If that leaves it too wide, expendable columns are omitted,
  // and a line below the table names them. Output that is no terminal always has every column.
  std::string print(const Terminal& terminal) const;

  std::vector<Column> columns;
  std::vector<Row> rows = {};
};

}  // namespace primgr
