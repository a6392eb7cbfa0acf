import Bytes
import LogStorage
import Platform

/// The last missing or damaged object that a reader needed; the bucket reports other failures.
struct ReadHealth {
    /// A failure that no reader hits again for this long no longer counts.
    private static let lifetime = Nanoseconds.seconds(600)

    private var reported: (error: ObjectStoreError, time: MonotonicTime)?
    /// The last request that found an object missing or damaged.
    private var failed: (error: ObjectStoreError, content: RemoteExtent.Content, position: Int)?

    func failure(at now: MonotonicTime) -> ObjectStoreError? {
        reported.flatMap { now - $0.time < Self.lifetime ? $0.error : nil }
    }

    mutating func report(_ error: ObjectStoreError, at now: MonotonicTime) {
        if error.concernsObject { reported = (error, now) }
    }

    mutating func forget(_ object: ObjectName) {
        if reported?.error.object == object { reported = nil }
    }

    /// Only a successful read of the same bytes ends a failure; another block of a damaged object
    /// proves nothing.
    mutating func record(
        _ result: Result<DownloadRequest.Checked, ObjectStoreError>,
        of request: DownloadRequest
    ) {
        let position = request.range.lowerBound
        switch result {
        case .failure(let error):
            if error.concernsObject { failed = (error, request.content, position) }
        case .success:
            guard let failed, failed.content == request.content, failed.position == position else {
                return
            }
            if reported?.error == failed.error { reported = nil }
            self.failed = nil
        }
    }
}

extension ObjectStoreError {
    /// Whether one object is at fault, and not the store.
    package var concernsObject: Bool { reason == .notFound || reason == .damaged }

    /// The object under `data/` that is missing or damaged.
    package var object: ObjectName? {
        guard concernsObject else { return nil }
        return ObjectName(key: location.split(separator: "/").suffix(4).joined(separator: "/"))
    }
}
