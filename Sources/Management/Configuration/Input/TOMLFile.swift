import CTOML
import Platform

/// Reads TOML; elements of arrays are numbered, as in `nodes[0].id`.
package enum TOMLFile {
    package static func entries(
        of text: String,
        path: String
    ) throws(ConfigurationError) -> [ConfigurationFile.Entry] {
        var text = text
        let limits = ctoml_limits(
            depth: ConfigurationFile.maxDepth,
            key_bytes: ConfigurationFile.maxKeyBytes,
            entries: ConfigurationFile.maxEntries
        )
        guard
            let document = text.withUTF8({ bytes in
                bytes.withMemoryRebound(to: CChar.self) {
                    ctoml_parse($0.baseAddress, $0.count, limits)
                }
            })
        else { throw ConfigurationError("\(path): no memory to read it") }
        defer { ctoml_free(document) }
        let line = Int(ctoml_error_line(document))
        switch ctoml_get_status(document) {
        case CTOML_VALID: break
        case CTOML_TOO_DEEP:
            throw ConfigurationError(
                "\(path):\(line): keys, arrays or inline tables are nested more than "
                    + "\(ConfigurationFile.maxDepth) deep"
            )
        case CTOML_KEY_TOO_LONG: throw ConfigurationFile.keyTooLong(path, line: line)
        case CTOML_TOO_MANY_ENTRIES: throw ConfigurationFile.tooManyEntries(path)
        default:
            let lines = text.split(omittingEmptySubsequences: false) { $0 == "\n" || $0 == "\r\n" }
            let source = lines.indices.contains(line - 1) ? lines[line - 1] : ""
            // The file may be a Kafka file under another name, and those hold passwords too.
            let isSecret =
                Redaction.suggestsSecret(source.prefix { $0 != "=" })
                || Redaction.isURLWithSecret(source)
            // The parser quotes the part of the value at which it stopped.
            let message = string(ctoml_error_message(document))
            let reason = isSecret ? message.prefix { $0 != "'" }.trimmed : message
            let column = Int(ctoml_error_column(document))
            throw ConfigurationError(
                "\(path):\(line):\(column): not TOML: \(reason)"
                    + advice(source, column: column, isSecret: isSecret)
            )
        }
        return (0..<ctoml_entry_count(document)).map { index in
            let entry = ctoml_entry_at(document, index)
            return .init(key: string(entry.key), value: string(entry.value), line: Int(entry.line))
        }
    }

    /// The remedy when the error is in a value without quotes, which is the usual mistake.
    private static func advice(_ line: Substring, column: Int, isSecret: Bool) -> String {
        let parts = line.split(separator: "=", maxSplits: 1)
        guard parts.count == 2, column > parts[0].unicodeScalars.count else { return "" }
        let value = parts[1].prefix { $0 != "#" }.trimmed
        guard let first = value.first, !"\"'[{".contains(first), Int(value) == nil,
            Bool(value) == nil
        else { return "" }
        let bare = value.filter { !"“”‘’".contains($0) }
        let quote = bare.contains("\\") ? "'" : "\""
        let example = isSecret || bare.count > 100 ? "the value" : quote + bare + quote
        return "; write \(example) in quotes, or, if this is a Kafka properties file, give it a "
            + "name that ends in .properties"
    }

    private static func string(_ text: ctoml_text) -> String {
        let bytes = UnsafeRawBufferPointer(start: text.bytes, count: text.count)
        return String(decoding: bytes, as: UTF8.self)
    }
}
