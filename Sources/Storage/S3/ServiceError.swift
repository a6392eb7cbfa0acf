import Platform

/// The error response of an AWS service, with its text made safe to log.
struct ServiceError: CustomStringConvertible {
    private static let maxTextBytes = 400
    /// A word that shares this many consecutive bytes with a secret is hidden.
    private static let sharedBytes = 8

    private static let transientCodes: Set<String> = [
        "BadDigest", "ConditionalRequestConflict", "IDPCommunicationError", "IncompleteBody",
        "InternalError", "OperationAborted", "RequestTimeout", "XAmzContentChecksumMismatch",
        "XAmzContentSHA256Mismatch",
    ]
    private static let throttlingCodes: Set<String> = [
        "RequestLimitExceeded", "RequestThrottled", "ServiceUnavailable", "SlowDown", "Throttling",
        "ThrottlingException", "TooManyRequests",
    ]
    private static let noSpaceCodes: Set<String> = [
        "InsufficientCapacity", "QuotaExceeded", "XMinioAdminBucketQuotaExceeded",
        "XMinioStorageFull",
    ]
    private static let expiredCodes: Set<String> = ["ExpiredToken", "TokenRefreshRequired"]
    private static let credentialCodes: Set<String> = [
        "InvalidAccessKeyId", "InvalidToken", "InvalidTokenId", "SignatureDoesNotMatch",
    ]

    let status: Int
    /// Empty if the response has no error document.
    let code: String
    let description: String

    /// Only the code and the message are kept: other elements repeat the request's headers.
    init(status: Int, _ document: XMLElement?, hiding secrets: [Secret]) {
        self.status = status
        code = document?["Code"]?.text.trimmed ?? ""
        let parts = [code, document?["Message"]?.text ?? ""].filter { !$0.isEmpty }
        let text = Self.printable(parts.joined(separator: ": "), hiding: secrets)
        description = "HTTP \(status)" + (text.isEmpty ? "" : " \(text)")
    }

    var isTransient: Bool {
        isThrottling || Self.transientCodes.contains(code) || status == 408
            || status >= 500 && ![501, 505].contains(status)
    }

    private var isThrottling: Bool {
        Self.throttlingCodes.contains(code) || [429, 503].contains(status)
    }

    var isExpired: Bool { Self.expiredCodes.contains(code) }

    /// Whether newer credentials may help.
    var refusesCredentials: Bool { isExpired || Self.credentialCodes.contains(code) }

    /// Stores share no code for a checksum that they do not support, so this reads the text.
    private var refusesChecksum: Bool {
        status == 400 && description.lowercased().contains("checksum")
    }

    /// For an error that is not about one object's existence or size.
    var reason: ObjectStoreError.Reason {
        if status == 507 || Self.noSpaceCodes.contains(code) { return .noSpace }
        return isThrottling ? .throttled : isTransient ? .unavailable : .refused
    }

    /// The remedy for the error; `bucketRegion` is the region in the response, if it differs from
    /// the setting.
    func remedy(for settings: S3Settings, bucketRegion: String?) -> String? {
        let source = settings.credentials
        if reason == .noSpace { return "free space in the store, or raise its quota" }
        if isTransient { return nil }
        if let bucketRegion { return "set object.store.region to \(bucketRegion)" }
        if refusesCredentials { return "check the credentials from \(source)" }
        switch (code, status) {
        case ("NoSuchBucket", _): return "create the bucket, or correct \(settings.urlSetting)"
        case ("RequestTimeTooSkewed", _): return "correct this machine's clock"
        case ("InvalidObjectState", _):
            return "restore the object from its archive, and exempt the prefix from lifecycle rules"
        case ("EntityTooLarge", _): return "lower object.store.upload.bytes"
        case ("AuthorizationHeaderMalformed", _), (_, 300..<400):
            return "check object.store.region and object.store.endpoint"
        case ("AccessDenied", _), (_, 401), (_, 403):
            return "the credentials from \(source) need s3:GetObject, s3:PutObject, "
                + "s3:DeleteObject and s3:ListBucket; a policy that demands encryption needs "
                + "object.store.sse.algorithm"
        case ("NotImplemented", _), (_, 501):
            return "the store must support conditional writes and ListObjectsV2; if it refuses "
                + "CRC-32C checksums, set object.store.checksum.header to false"
        case _ where refusesChecksum:
            return "set object.store.checksum.header to false"
        default: return "check object.store.endpoint and object.store.path.style"
        }
    }

    /// The text as words of printable ASCII, without secrets.
    ///
    /// Servers quote requests, sometimes in part or encoded.
    private static func printable(_ text: String, hiding secrets: [Secret]) -> String {
        let words = Array(text.utf8.prefix(maxTextBytes)).split { $0 <= 0x20 || $0 >= 0x7f }
        let secrets = secrets.map { Array($0.value.utf8) }
        let lengths = Set(secrets.map { min($0.count, sharedBytes) })
        let hidden = Set(secrets.flatMap { runs(of: min($0.count, sharedBytes), in: $0[...]) })
        let shown = words.map { word in
            lengths.contains { !hidden.isDisjoint(with: runs(of: $0, in: word)) }
                ? Secret.placeholder : String(decoding: word, as: UTF8.self)
        }
        return shown.joined(separator: " ")
    }

    private static func runs(of length: Int, in bytes: ArraySlice<UInt8>) -> [ArraySlice<UInt8>] {
        bytes.indices.dropLast(length - 1).map { bytes[$0..<$0 + length] }
    }
}
