import Bytes
import CCurl
import Glibc
import Platform

/// One request on an easy handle of libcurl; confined to the client's thread.
final class CurlTransfer {
    /// A transfer that stays below this rate for the whole timeout has stalled.
    private static let stalledBytesPerSecond = 1 << 10
    /// A transfer ends after the timeout plus the time that its bytes take at this rate.
    private static let slowestBytesPerSecond = 64 << 10
    private static let bufferBytes = 256 << 10
    /// The CA bundle of Debian, Red Hat or SUSE; the tarball's libcurl knows only the first.
    private static let systemAuthorityFile = [
        "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
        "/etc/ssl/ca-bundle.pem",
    ].first { (path: String) in access(path, R_OK) == 0 }

    let handle: UnsafeMutableRawPointer
    /// libcurl reads the body in place, so it must live as long as the handle.
    private let request: HTTPRequest
    private let errorText = UnsafeMutablePointer<CChar>.allocate(capacity: Int(CURL_ERROR_SIZE))
    private let authoritySetting: String
    private var headers: UnsafeMutablePointer<curl_slist>?
    private var connectTo: UnsafeMutablePointer<curl_slist>?
    private var buffer: ResponseBuffer

    init?(_ request: HTTPRequest, _ options: CurlClient.Options) {
        errorText.initialize(to: 0)
        guard let handle = ccurl_easy_init() else {
            errorText.deallocate()
            return nil
        }
        self.handle = handle
        self.request = request
        authoritySetting = options.authoritySetting
        buffer = ResponseBuffer(limit: request.maxResponseBytes)
        guard gatherHeaders() else { return nil }
        if let host = request.connectHost {
            connectTo = ccurl_slist_append(nil, "::\(host):")
            guard connectTo != nil,
                ccurl_set_pointer(handle, CURLOPT_CONNECT_TO, connectTo) == CURLE_OK
            else { return nil }
        }
        let results = setRequest() + setConnection(options) + setCallbacks()
        guard results.allSatisfy({ $0 == CURLE_OK }) else { return nil }
    }

    deinit {
        ccurl_easy_cleanup(handle)
        ccurl_slist_free_all(headers)
        ccurl_slist_free_all(connectTo)
        errorText.deallocate()
    }

    private func gatherHeaders() -> Bool {
        // A name without a value removes a header that libcurl would add.
        var lines = request.headers.map { "\($0): \($1)" } + ["Expect:", "Accept:"]
        if request.headers["content-type"] == nil { lines.append("Content-Type:") }
        for line in lines {
            guard let longer = ccurl_slist_append(headers, line) else { return false }
            headers = longer
        }
        return true
    }

    private func setRequest() -> [CURLcode] {
        var results = [
            ccurl_set_text(handle, CURLOPT_URL, request.url.text),
            ccurl_set_long(handle, CURLOPT_PATH_AS_IS, 1),
            ccurl_set_text(handle, CURLOPT_USERAGENT, "chronik"),
            ccurl_set_pointer(handle, CURLOPT_HTTPHEADER, headers),
        ]
        guard request.method != .get else { return results }
        // With a null pointer libcurl would read the body from standard input.
        let body = request.body.start ?? UnsafeRawPointer(errorText)
        results += [
            ccurl_set_text(handle, CURLOPT_CUSTOMREQUEST, request.method.rawValue),
            ccurl_set_size(handle, CURLOPT_POSTFIELDSIZE_LARGE, request.body.count),
            ccurl_set_pointer(handle, CURLOPT_POSTFIELDS, body),
            ccurl_set_long(handle, CURLOPT_UPLOAD_BUFFERSIZE, Self.bufferBytes),
        ]
        return results
    }

    private func setConnection(_ options: CurlClient.Options) -> [CURLcode] {
        let timeout = Int(options.timeoutMilliseconds.rawValue)
        let bytes = request.body.count + min(request.maxResponseBytes, 1 << 30)
        let total = timeout + bytes / Self.slowestBytesPerSecond * 1000
        var results = [
            ccurl_set_long(handle, CURLOPT_NOSIGNAL, 1),
            ccurl_set_long(handle, CURLOPT_HTTP_VERSION, Int(CURL_HTTP_VERSION_1_1)),
            ccurl_set_long(handle, CURLOPT_TCP_KEEPALIVE, 1),
            ccurl_set_long(handle, CURLOPT_SUPPRESS_CONNECT_HEADERS, 1),
            ccurl_set_long(handle, CURLOPT_BUFFERSIZE, Self.bufferBytes),
            ccurl_set_long(handle, CURLOPT_CONNECTTIMEOUT_MS, min(timeout, 10_000)),
            ccurl_set_long(handle, CURLOPT_TIMEOUT_MS, min(total, Int(Int32.max))),
            ccurl_set_long(handle, CURLOPT_LOW_SPEED_LIMIT, Self.stalledBytesPerSecond),
            ccurl_set_long(handle, CURLOPT_LOW_SPEED_TIME, (timeout + 999) / 1000),
        ]
        if !request.allowsProxy || request.url.isLoopback {
            results.append(ccurl_set_text(handle, CURLOPT_PROXY, ""))
        }
        if let file = request.identityFile {
            results.append(ccurl_set_text(handle, CURLOPT_SSLCERT, file))
        }
        if let file = request.authorityFile ?? options.authorityFile {
            results.append(ccurl_set_text(handle, CURLOPT_CAINFO, file))
            results.append(ccurl_set_text(handle, CURLOPT_CAPATH, nil))
        } else if let file = Self.systemAuthorityFile {
            results.append(ccurl_set_text(handle, CURLOPT_CAINFO, file))
        }
        return results
    }

    private func setCallbacks() -> [CURLcode] {
        let context = Unmanaged.passUnretained(self).toOpaque()
        return [
            ccurl_set_pointer(handle, CURLOPT_ERRORBUFFER, errorText),
            ccurl_set_pointer(handle, CURLOPT_HEADERDATA, context),
            ccurl_set_pointer(handle, CURLOPT_WRITEDATA, context),
            ccurl_set_callback(handle, CURLOPT_HEADERFUNCTION) { start, _, count, context in
                let line = UnsafeRawBufferPointer(start: start, count: count)
                return CurlTransfer.of(context)?.buffer.addHeader(line) == true ? count : 0
            },
            ccurl_set_callback(handle, CURLOPT_WRITEFUNCTION) { start, _, count, context in
                let piece = UnsafeRawBufferPointer(start: start, count: count)
                return CurlTransfer.of(context)?.buffer.addBody(piece) == true ? count : 0
            },
        ]
    }

    private static func of(_ context: UnsafeMutableRawPointer?) -> CurlTransfer? {
        context.map { Unmanaged<CurlTransfer>.fromOpaque($0).takeUnretainedValue() }
    }

    /// Whether a timeout is that of the lowest speed, whose text does not say that it is one.
    ///
    /// libcurl has one code for all its timeouts, so only the text distinguishes them.
    private static func isLowSpeedTimeout(_ text: String) -> Bool {
        text.hasPrefix("Operation too slow")
    }

    /// Returns the transfer's result, once libcurl has ended it with `code`.
    func result(_ code: CURLcode) -> Result<HTTPResponse, HTTPError> {
        // A server may refuse an upload and close the connection before it has read the body.
        if let response = buffer.response,
            code == CURLE_OK || buffer.isTooLarge
                || code == CURLE_SEND_ERROR && response.status >= 300
        {
            return .success(response)
        }
        var text = String(cString: errorText).trimmed
        // libcurl quotes the URL of a proxy with its password.
        if text.isEmpty || text.contains("@") { text = String(cString: ccurl_easy_strerror(code)) }
        let isUntrusted = [CURLE_PEER_FAILED_VERIFICATION, CURLE_SSL_CACERT_BADFILE].contains(code)
        let remedy =
            switch code {
            case _ where isUntrusted:
                "; use the host name of the server's certificate, and set \(authoritySetting) to "
                    + "the PEM file of its authority"
            case CURLE_UNSUPPORTED_PROTOCOL, CURLE_SSL_CONNECT_ERROR:
                "; check the endpoint's port, and http or https"
            case CURLE_COULDNT_RESOLVE_HOST, CURLE_COULDNT_CONNECT:
                "; check the endpoint, and that its server runs"
            case CURLE_OPERATION_TIMEDOUT where Self.isLowSpeedTimeout(text):
                ", so the request timed out"
            default: ""
            }
        return .failure(
            HTTPError(
                isTransient: !isUntrusted && code != CURLE_UNSUPPORTED_PROTOCOL,
                detail: "\(request.url.authority): \(text)\(remedy)",
                isUntrusted: isUntrusted
            )
        )
    }
}
