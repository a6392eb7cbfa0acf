import Bytes
import Cryptography
import HTTP

/// AWS Signature Version 4, in the Authorization header or in a URL.
struct RequestSigner: Sendable {
    /// Google's store also takes the same algorithm under its own names.
    enum Dialect: String {
        case aws = "AWS4"
        case google = "GOOG4"
    }

    /// Replaces the hash of a body that a signed checksum header protects.
    static let unsignedPayload = "UNSIGNED-PAYLOAD"

    let region: String
    var service = "s3"
    var dialect = Dialect.aws

    private var algorithm: String { dialect.rawValue + "-HMAC-SHA256" }

    /// Signs the method, the URL and all headers that the request has.
    func sign(
        _ request: inout HTTPRequest,
        payloadHash: String,
        credentials: Credentials,
        atMilliseconds now: Int64
    ) {
        let time = Timestamp.basic(milliseconds: now)
        request.headers["host"] = request.url.authority
        switch dialect {
        case .aws:
            request.headers["x-amz-date"] = time
            request.headers["x-amz-security-token"] = credentials.sessionToken?.value
        case .google: request.headers["x-goog-date"] = time
        }
        let signature = signature(of: request, payloadHash, credentials, at: time)
        request.headers["authorization"] =
            "\(algorithm) Credential=\(credential(credentials, at: time)), "
            + "SignedHeaders=\(request.headers.keys.sorted().joined(separator: ";")), "
            + "Signature=\(signature)"
    }

    /// A URL with these parameters, with which anyone may send a GET for `seconds`.
    func presign(
        _ url: HTTPURL,
        parameters: [String: String],
        seconds: Int64,
        payloadHash: String,
        credentials: Credentials,
        atMilliseconds now: Int64
    ) -> HTTPURL {
        let time = Timestamp.basic(milliseconds: now)
        var all = parameters
        all["X-Amz-Algorithm"] = algorithm
        all["X-Amz-Credential"] = credential(credentials, at: time)
        all["X-Amz-Date"] = time
        all["X-Amz-Expires"] = String(seconds)
        all["X-Amz-Security-Token"] = credentials.sessionToken?.value
        all["X-Amz-SignedHeaders"] = "host"
        var request = HTTPRequest(.get, url)
        request.url.query = HTTPURL.encode(all)
        request.headers["host"] = url.authority
        let signature = signature(of: request, payloadHash, credentials, at: time)
        request.url.query += "&X-Amz-Signature=" + signature
        return request.url
    }

    private func scope(at time: String) -> [String] {
        [String(time.prefix(8)), region, service, dialect.rawValue.lowercased() + "_request"]
    }

    private func credential(_ credentials: Credentials, at time: String) -> String {
        ([credentials.accessKeyID.value] + scope(at: time)).joined(separator: "/")
    }

    private func signature(
        of request: HTTPRequest,
        _ payloadHash: String,
        _ credentials: Credentials,
        at time: String
    ) -> String {
        let headers = request.headers.sorted { $0.key < $1.key }
        let names = headers.map(\.key).joined(separator: ";")
        let lines = headers.map { "\($0):\($1.split(separator: " ").joined(separator: " "))\n" }
        let canonical = [
            request.method.rawValue, request.url.requestPath, request.url.query, lines.joined(),
            names, payloadHash,
        ]
        let hash = HashFunction.sha256.hash(ByteSlice(canonical.joined(separator: "\n")))
            .hexadecimal
        let scope = scope(at: time)
        let key = scope.reduce(Array((dialect.rawValue + credentials.secretAccessKey.value).utf8)) {
            HashFunction.sha256.hmac(Array($1.utf8), key: $0)
        }
        let signed = "\(algorithm)\n\(time)\n\(scope.joined(separator: "/"))\n\(hash)"
        return HashFunction.sha256.hmac(Array(signed.utf8), key: key).hexadecimal
    }
}
