// Crashes in the way that its argument names.
#include <cassert>
#include <stdexcept>
#include <string>
#include <unistd.h>
#include <vector>

namespace db {
template <typename T> struct Log {
    std::vector<T> entries;
    T *volatile tail = nullptr;
    T term(int index) { return entries.at(index); }
    void append(T entry) { *tail = entry; }
    void truncate(int index) { assert(index < 0 && "committed"); }
    void open() { throw std::runtime_error("segment " + std::to_string(getpid()) + " is torn"); }
};
}

int main(int, char **arguments) {
    std::string bug = arguments[1];
    db::Log<long> log;
    if (bug == "range") return log.term(getpid());
    if (bug == "null") log.append(1);
    if (bug == "assert") log.truncate(getpid());
    if (bug == "throw") log.open();
}
