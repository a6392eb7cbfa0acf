import Platform

/// The body of a request that creates a consumer instance.
struct ConsumerSettings: Sendable {
    /// Where a partition without a valid offset is read from.
    enum Reset: String, CaseIterable {
        case earliest, latest, none
        /// The names of Confluent's version 1.
        case smallest, largest
    }

    private enum Switch: String, CaseIterable {
        case on = "true", off = "false"
    }

    private static let members: [StaticString] = [
        "name", "id", "format", "auto.offset.reset", "auto.commit.enable",
        "consumer.request.timeout.ms", "requestWaitMs",
    ]
    /// Confluent's and Karapace's; a response comes with its first record, and the metadata is current.
    private static let ignoredMembers: [StaticString] = [
        "fetch.min.bytes", "responseMinBytes", "topic.metadata.refresh.interval.ms",
    ]

    let name: String?
    let format: RecordFormat
    let reset: Reset
    let commitsAutomatically: Bool
    /// The wait of a request for records that names none.
    let waitMilliseconds: Milliseconds

    init(_ body: RequestJSON) throws {
        do throws(ProxyError) {
            try body.allow(Self.members + Self.ignoredMembers)
            let given = body["name"] ?? body["id"]
            name = try given?.text()
            if let given, let name,
                !(1...255).contains(name.utf8.count) || !name.utf8.allSatisfy(Self.isPlain)
                    || name.allSatisfy({ $0 == "." })
            {
                throw given.invalid("1 to 255 letters, digits or characters of -_.:@~")
            }
            format = try body["format"]?.choice() ?? .binary
            reset = try body["auto.offset.reset"]?.choice() ?? .latest
            commitsAutomatically = try body["auto.commit.enable"]?.choice() ?? Switch.on == .on
            for member in Self.ignoredMembers {
                _ = try body[member]?.integer(in: -1...Int64(Int32.max))
            }
            let wait = body["consumer.request.timeout.ms"] ?? body["requestWaitMs"]
            waitMilliseconds = Milliseconds(try wait?.integer() ?? 1_000)
        } catch {
            throw ProxyError(.badConsumerSetting, error.message)
        }
    }

    /// Whether a byte may stand in a URL's path as it is.
    static func isPlain(_ byte: UInt8) -> Bool {
        switch Unicode.Scalar(byte) {
        case "a"..."z", "A"..."Z", "0"..."9", "-", "_", ".", ":", "@", "~": true
        default: false
        }
    }
}
