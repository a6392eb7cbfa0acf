import Testing

// The commonest checks are functions, because the compiler takes about 25 ms to expand a macro.
// For the same reason they take a file and a line, and not `#_sourceLocation`. A default of `nil`
// for the comment would be compiled into a closure at each call; `.none` is compiled once.

/// Like `#expect(actual == expected)`, and shows both values even after `try` or `await`.
package func expectEqual<Value: Equatable>(
    _ actual: Value,
    _ expected: Value,
    _ comment: @autoclosure () -> Comment? = .none,
    file: StaticString = #filePath,
    line: Int = #line
) {
    if actual == expected { return }
    #expect(actual == expected, comment(), sourceLocation: location(file, line))
}

/// Like `#expect(condition)`; a failure shows the source of the call instead of values.
package func expectTrue(
    _ condition: Bool,
    _ comment: @autoclosure () -> Comment? = .none,
    file: StaticString = #filePath,
    line: Int = #line
) {
    if condition { return }
    let parts = [sourceOfStatement(in: "\(file)", at: line), comment()?.rawValue]
    let text = parts.compactMap { $0 }.joined(separator: "\n")
    #expect(condition, Comment(rawValue: text), sourceLocation: location(file, line))
}

/// Like `#expect(text.contains(part))`, and shows both texts.
package func expectContains(
    _ text: some StringProtocol,
    _ part: String,
    _ comment: @autoclosure () -> Comment? = .none,
    file: StaticString = #filePath,
    line: Int = #line
) {
    let text = String(text)
    if text.contains(part) { return }
    #expect(text.contains(part), comment(), sourceLocation: location(file, line))
}

/// Like `#expect(elements.contains(element))`, and shows all of them.
@_disfavoredOverload
package func expectContains<Element: Equatable>(
    _ elements: some Sequence<Element>,
    _ element: Element,
    _ comment: @autoclosure () -> Comment? = .none,
    file: StaticString = #filePath,
    line: Int = #line
) {
    let elements = Array(elements)
    if elements.contains(element) { return }
    #expect(elements.contains(element), comment(), sourceLocation: location(file, line))
}

/// Like `#expect(value == nil)`.
package func expectNil<Value>(
    _ value: Value?,
    _ comment: @autoclosure () -> Comment? = .none,
    file: StaticString = #filePath,
    line: Int = #line
) {
    if value == nil { return }
    #expect(value == nil, comment(), sourceLocation: location(file, line))
}

/// Like `#require(value)`: fails and ends the test if the value is nil.
package func unwrap<Value>(
    _ value: Value?,
    _ comment: @autoclosure () -> Comment? = .none,
    file: StaticString = #filePath,
    line: Int = #line
) throws -> Value {
    if let value { return value }
    return try #require(value, comment(), sourceLocation: location(file, line))
}

/// Otherwise a condition would be wrapped into an optional, which is never nil.
@available(*, deprecated, message: "use #require for a condition")
package func unwrap(_ condition: Bool, _ comment: @autoclosure () -> Comment? = .none) throws {
    try #require(condition, comment())
}

private func location(_ file: StaticString, _ line: Int) -> SourceLocation {
    SourceLocation(fileID: "\(file)", filePath: "\(file)", line: line, column: 1)
}
