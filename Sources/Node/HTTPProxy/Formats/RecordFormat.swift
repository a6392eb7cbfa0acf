import Schemas

/// How keys and values are written in JSON.
enum RecordFormat: String, CaseIterable, Sendable {
    case binary, json, avro, protobuf, jsonschema
    /// A JSON string of the bytes in UTF-8.
    case string

    /// The format that a `Content-Type` or an `Accept` names, if any.
    ///
    /// Fluentd's plugin still sends version 1, whose bodies are the same.
    init?(mediaTypes: String?) {
        let prefix = "application/vnd.kafka."
        for item in (mediaTypes ?? "").lowercased().utf8.split(whereSeparator: {
            ",; ".utf8.contains($0)
        }) where item.starts(with: prefix.utf8) {
            let words = item.dropFirst(prefix.utf8.count).split(separator: UInt8(ascii: ".")).map {
                String(decoding: $0, as: UTF8.self)
            }
            if words.count == 2, words[1] == "v2+json" || words[1] == "v1+json",
                let format = Self(rawValue: words[0])
            {
                self = format
                return
            }
        }
        return nil
    }

    static var names: String { allCases.map(\.rawValue).joined(separator: ", ") }

    var mediaType: String { "application/vnd.kafka.\(rawValue).v2+json" }

    var schemaType: SchemaType? {
        switch self {
        case .avro: .avro
        case .protobuf: .protobuf
        case .jsonschema: .json
        case .binary, .json, .string: nil
        }
    }
}
