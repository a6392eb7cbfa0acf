import Bytes
import HTTP
import Platform

/// The source of a provider's JWK Set; a read blocks no loop, and ends within a few seconds.
package protocol KeySetSource: Sendable, CustomStringConvertible {
    func read() async throws(KeySetError) -> [UInt8]
}

package struct KeySetFile: KeySetSource {
    private let path: String
    private let files: FileSystem
    private let worker: Worker

    package init(path: String, on platform: any HostPlatform) {
        self.path = path
        files = platform.files
        worker = platform.makeWorker(name: "oidc-keys")
    }

    package var description: String { path }

    package func read() async throws(KeySetError) -> [UInt8] {
        let result = await worker.run { [files, path] in
            Result { () throws(FileError) in try files.readAll(path, limit: KeySet.maxBytes).array }
        }
        return try result.mapError { KeySetError("\($0)") }.get()
    }
}

package struct KeySetEndpoint: KeySetSource {
    private static let timeoutMilliseconds: Milliseconds = 5_000

    private let url: HTTPURL
    private let http: any HTTPClient
    /// The bearer token for the request, which is read each time because Kubernetes rotates it.
    private let token: KeySetFile?

    /// Loads libcurl, and sends nothing yet.
    package init(
        _ url: HTTPURL,
        authorityFile: String?,
        tokenFile: String? = nil,
        on platform: any HostPlatform
    ) throws(HTTPError) {
        let options = CurlClient.Options(
            name: "oidc",
            timeoutMilliseconds: Self.timeoutMilliseconds,
            authorityFile: authorityFile,
            authoritySetting: "sasl.oauthbearer.jwks.ca.file"
        )
        self.init(
            url,
            http: try CurlClient(options, on: platform),
            token: tokenFile.map { KeySetFile(path: $0, on: platform) }
        )
    }

    init(_ url: HTTPURL, http: any HTTPClient, token: KeySetFile? = nil) {
        self.token = token
        self.url = url
        self.http = http
    }

    package var description: String { "\(url)" }

    package func read() async throws(KeySetError) -> [UInt8] {
        var request = HTTPRequest(.get, url)
        request.headers["accept"] = "application/jwk-set+json, application/json"
        request.maxResponseBytes = KeySet.maxBytes
        if let token {
            let text = String(decoding: try await token.read(), as: UTF8.self).trimmed
            guard text.isAlphanumeric(or: "-._~+/=") else {
                throw KeySetError("\(token) holds no bearer token; expected one line")
            }
            request.headers["authorization"] = "Bearer " + text
        }
        let response: HTTPResponse
        do {
            response = try await http.send(request)
        } catch {
            throw KeySetError(error.detail)
        }
        guard response.status == 200 else {
            let isRedirect = (300..<400).contains(response.status)
            let remedy = isRedirect ? "; redirects are not followed, so set the final URL" : ""
            throw KeySetError("HTTP status \(response.status)\(remedy)")
        }
        guard let body = response.body else {
            throw KeySetError("it has more than \(KeySet.maxBytes) bytes")
        }
        return body.array
    }
}
