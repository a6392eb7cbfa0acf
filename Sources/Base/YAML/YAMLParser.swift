import CYAML

/// libyaml's events for one text.
final class YAMLParser {
    struct Event {
        let type: yaml_event_type_t
        let line: Int
        var anchor: String?
        var tag: String?
        var text = ""
        var isPlain = false

        func error(_ reason: String, _ remedy: String) -> YAMLError {
            YAMLError(line: line, reason: reason, remedy: remedy)
        }
    }

    // libyaml keeps the addresses of both.
    private let parser = UnsafeMutablePointer<yaml_parser_t>.allocate(capacity: 1)
    private let input: UnsafeMutableBufferPointer<UInt8>

    init(_ text: String) {
        // The extra byte gives an empty text an address.
        input = .allocate(capacity: text.utf8.count + 1)
        input[input.initialize(fromContentsOf: text.utf8)] = 0
        precondition(yaml_parser_initialize(parser) == 1, "no memory for a YAML parser")
        yaml_parser_set_input_string(parser, input.baseAddress, text.utf8.count)
    }

    deinit {
        yaml_parser_delete(parser)
        parser.deallocate()
        input.deallocate()
    }

    /// An upper bound.
    var tagDirectives: Int {
        input.indices.count {
            input[$0] == UInt8(ascii: "%") && input[$0...].starts(with: "%TAG".utf8)
        }
    }

    func next() throws(YAMLError) -> Event {
        var raw = yaml_event_t()
        guard yaml_parser_parse(parser, &raw) == 1 else { throw syntaxError }
        defer { yaml_event_delete(&raw) }
        var event = Event(type: raw.type, line: raw.start_mark.line + 1)
        func text(_ pointer: UnsafeMutablePointer<UInt8>?) -> String? {
            pointer.map { String(cString: $0) }
        }
        switch raw.type {
        case YAML_ALIAS_EVENT: event.anchor = text(raw.data.alias.anchor)
        case YAML_SCALAR_EVENT:
            let scalar = raw.data.scalar
            (event.anchor, event.tag) = (text(scalar.anchor), text(scalar.tag))
            let bytes = UnsafeBufferPointer(start: scalar.value, count: scalar.length)
            event.text = String(decoding: bytes, as: UTF8.self)
            event.isPlain = scalar.style == YAML_PLAIN_SCALAR_STYLE && event.tag == nil
        case YAML_SEQUENCE_START_EVENT:
            let start = raw.data.sequence_start
            (event.anchor, event.tag) = (text(start.anchor), text(start.tag))
        case YAML_MAPPING_START_EVENT:
            let start = raw.data.mapping_start
            (event.anchor, event.tag) = (text(start.anchor), text(start.tag))
        default: break
        }
        return event
    }

    /// libyaml's messages are constants, so they hold nothing of the text.
    private var syntaxError: YAMLError {
        let state = parser.pointee
        // A character that YAML forbids has an offset instead of a line.
        let line =
            state.error == YAML_READER_ERROR
            ? input.prefix(state.problem_offset).count { $0 == UInt8(ascii: "\n") }
            : state.problem_mark.line
        let context = state.context.map {
            " \(String(cString: $0)) from line \(state.context_mark.line + 1)"
        }
        let cause = state.problem.map { String(cString: $0) } ?? "out of memory"
        return YAMLError(
            line: line + 1,
            reason: "not valid YAML: \(cause)\(context ?? "")",
            remedy: "indent with spaces, not tabs, and quote values with signs such as * : # or {"
        )
    }
}
