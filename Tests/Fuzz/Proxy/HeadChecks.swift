import FuzzDriver
import KafkaProtocol
import KafkaWire

@testable import HTTPProxy

/// Reads a text as a request's method and path, as media types, and as the id of an event.
enum HeadChecks {
    static let topicID = KafkaUUID(high: 1 << 60, low: 2)
    private static let partitions = 3

    static func check(_ text: String) {
        checkRoute(text)
        if let format = RecordFormat(mediaTypes: text) {
            require(RecordFormat(mediaTypes: format.mediaType) == format, "\(format)")
        }
        checkCursor(text)
    }

    private static func checkRoute(_ text: String) {
        let words = text.split(separator: " ", maxSplits: 1).map(String.init)
        let segments = words.last?.split(separator: "/", omittingEmptySubsequences: false) ?? []
        do {
            let route = try Route.match(words.first ?? "", segments.dropFirst().map(String.init))
                .route
            require(route.rawValue.hasPrefix(words[0] + " "), "\(text) matches \(route)")
        } catch {
            require([404, 405].contains(error.status), "\(error)")
        }
    }

    private static func checkCursor(_ id: String) {
        let fresh = EventCursor(topic: "t", id: topicID, partitions: partitions)
        var (cursor, again) = (fresh, fresh)
        guard (try? cursor.resume(at: id)) == true else {
            return require(cursor.id == fresh.id, "a refused id moves the cursor")
        }
        let positions = cursor.positions
        require((partitions...EventCursor.maxPartitions).contains(positions.count), id)
        require(positions.values.allSatisfy { (0..<Int64.max).contains($0) }, id)
        require((try? again.resume(at: cursor.id)) == true && again.positions == positions, id)
    }
}
