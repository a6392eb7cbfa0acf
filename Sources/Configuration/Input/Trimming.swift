extension StringProtocol {
    /// Without white space at its ends, carriage returns and no-break spaces included.
    var trimmed: String {
        var rest = drop(while: \.isWhitespace)
        while rest.last?.isWhitespace == true { rest = rest.dropLast() }
        return String(rest)
    }

    /// Trimmed, and without the quotes that a shell would have removed: `docker run --env-file`
    /// and Java's properties keep them.
    var unquoted: String {
        let text = trimmed
        guard let quote = text.first, quote == "\"" || quote == "'", text.count >= 2,
            text.last == quote
        else { return text }
        return text.dropFirst().dropLast().trimmed
    }

    /// The trimmed items of a list with commas between; empty ones are left out.
    var listItems: [String] { split(separator: ",").map(\.trimmed).filter { !$0.isEmpty } }
}
