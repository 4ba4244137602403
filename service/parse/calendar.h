/* calendar.h - arithmetic on dates, for parsers that run once per entry. timegm(3) is several times slower. */
#ifndef WALRUS_SERVICE_CALENDAR_H
#define WALRUS_SERVICE_CALENDAR_H

#include <stdint.h>

static inline bool calendar_is_leap_year(int year)
{
    return year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
}

/* Months count from 1. */
static inline int calendar_days_in_month(int year, int month)
{
    static constexpr int days[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    return month == 2 && calendar_is_leap_year(year) ? 29 : days[month - 1];
}

static inline int calendar_leap_days_before(int year)
{
    return (year - 1) / 4 - (year - 1) / 100 + (year - 1) / 400;
}

static inline int64_t calendar_days_since_1970(int year, int month, int day)
{
    static constexpr int days_before[] = {0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334};
    const int leap_days = calendar_leap_days_before(month > 2 ? year + 1 : year) - calendar_leap_days_before(1970);
    return (year - 1970) * 365L + leap_days + days_before[month - 1] + day - 1;
}

#endif
